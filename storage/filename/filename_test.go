package filename

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"
)

func TestPathsInTheTree(t *testing.T) {
	for _, c := range []struct{ typed, at, back string }{
		{`C:\Users\Me`, "/C/Users/Me", `C:\Users\Me`},
		{`c:/Users\Me\`, "/C/Users/Me", `C:\Users\Me`},
		{`d:`, "/D", `D:\`},
		{`D:\..\..\x`, "/D/x", `D:\x`},
		{`\\?\C:\long`, "/C/long", `C:\long`},
		{`\\NAS\Photos`, "/UNC/nas/photos", `\\nas\photos\`},
		{`\\?\UNC\nas\photos\A`, "/UNC/nas/photos/A", `\\nas\photos\A`},
		{`/home/me/a\b`, `/home/me/a\b`, ""},
		{"/UNC/nas", "/UNC/nas", ""},
		{"", "/", ""},
	} {
		if at := InTree(c.typed); at != c.at || InTree(at) != at {
			t.Errorf("%s is at %s", c.typed, at)
		}
		if back, ok := OnWindows(c.at); ok != (c.back != "") || ok && back != c.back {
			t.Errorf("%s is %s on Windows: %v", c.at, back, ok)
		}
	}
	if !IsWithin(`c:/users/JÖRG/x`, `C:\Users\Jörg`) || !IsWithin("/C/Users", `C:\`) || IsWithin(`D:\Users`, `C:\Users`) || IsWithin("/home/men", "/home/me") {
		t.Error("IsWithin")
	}
}

func claimAll(from, to Rules, names []string) (out []string) {
	d := Directory{From: from, To: to}
	for _, name := range names {
		out = append(out, d.Claim(name))
	}
	return out
}

func TestNamesOnOtherSystems(t *testing.T) {
	for _, c := range []struct {
		from, to    Rules
		names, want string
	}{
		{Rules{}, Windows, "a:b/end./aux.tar.gz/auxiliary/caf\xe9", "a\uf03ab/end\uf02e/aux\uf000.tar.gz/auxiliary/caf\uf0e9"},
		{Rules{}, Windows, "README.md/Readme.md/readme.md", "README.md/Readme\uf000.md/readme\uf000\uf000.md"},
		{Rules{}, Windows, "sir/sır/e\u0301/é", "sir/sır/e\u0301/é"},
		{Rules{}, MacOS, "a:b/e\u0301/É/masse/maße", "a:b/e\u0301/É\uf000/masse/maße\uf000"},
		{Rules{}, Rules{}, "a\uf03ab", "a\uf03ab"},
		{Windows, Windows, "a\uf03ab", "a\uf03ab"},
		{Windows, MacOS, "a\uf03ab", "a:b"},
		{Windows, Rules{}, "x/x\uf000/.\uf02e/..\uf02fup/\uf000", "x/x\uf000/.\uf02e/..\uf02fup/\uf000"},
	} {
		if got := strings.Join(claimAll(c.from, c.to, strings.Split(c.names, "/")), "/"); got != c.want {
			t.Errorf("%+q became %+q, not %+q", c.names, got, c.want)
		}
	}
	long := strings.Repeat("長", 200)
	if got := claimAll(Rules{}, Rules{AnyCase: true}, []string{long}); got[0] != long {
		t.Errorf("on a memory card: %q", got)
	}
	got := claimAll(Windows, Rules{}, []string{long + "1.txt", long + "2.txt"})
	if got[0] == got[1] || len(got[0]) > maxName || !utf8.ValidString(got[0]) || !strings.HasSuffix(got[0], ".txt") {
		t.Errorf("long names became %q", got)
	}
}

// TestChangedNamesComeBack: from Linux to another system and back.
func TestChangedNamesComeBack(t *testing.T) {
	pieces := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "A", ".", " ", ":", `\`, "?", "\n", "\xff", "\xc3", "é", "É", "e\u0301", "con", "NUL"}), 1, 4)
	name := rapid.Map(pieces, func(p []string) string { return strings.Join(p, "") }).Filter(func(s string) bool { return s != "." && s != ".." })
	rapid.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfDistinct(name, rapid.ID).Draw(t, "names")
		for _, system := range []Rules{Windows, MacOS} {
			there, keys := claimAll(Rules{}, system, names), map[string]bool{}
			for _, name := range there {
				if keys[system.Key(name)] || system.escape(name) != name || system == Local && !filepath.IsLocal(name) {
					t.Fatalf("%+v cannot hold %+q", system, there)
				}
				keys[system.Key(name)] = true
			}
			if back := claimAll(system, Rules{}, there); !slices.Equal(back, names) {
				t.Fatalf("%+q came back as %+q", names, back)
			}
		}
	})
}

func TestPatternsOfWindows(t *testing.T) {
	for line, want := range map[string]string{
		`c:\Users\*\AppData\`: "/C/Users/*/AppData/", `!cache\keep`: "!cache/keep", `.\tmp\*.log`: "./tmp/*.log", `nas\#recycle`: "nas/#recycle",
		`\#name`: `\#name`, `a\[1\]`: `a\[1\]`, `/what\?`: `/what\?`,
	} {
		if got := Windows.Pattern(line); got != want {
			t.Errorf("%s became %s", line, got)
		}
	}
	if got := (Rules{}).Pattern(`a\*`); got != `a\*` {
		t.Errorf("on Linux: %s", got)
	}
}
