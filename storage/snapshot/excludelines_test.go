package snapshot

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"gotong/storage/filename"
)

// TestExcludesAsPeopleMeanThem: whole paths, in whatever way they are written,
// mean what is there.
func TestExcludesAsPeopleMeanThem(t *testing.T) {
	v, _ := newVault(t)
	base, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	setHome(t, base+"/home/me")
	src := base + "/home/me/nas"
	all := []string{"#recycle/old", "cache/c", "deep/cache/d", "keep", "nas2/cache/e"}
	for _, name := range all {
		write(t, src+"/"+name, []byte(name))
	}
	for line, gone := range map[string][]string{
		"nas/cache": {"cache/c"}, "me/nas/cache/": {"cache/c"}, "./cache": {"cache/c"}, "./nas/cache": {"cache/c"}, "~/nas/cache": {"cache/c"},
		base + "/home/*/nas/cache": {"cache/c"}, base + "/home/**/cache": {"cache/c", "deep/cache/d", "nas2/cache/e"}, base + "/**/nas/cache": {"cache/c"},
		"**/nas/cache": {"cache/c"}, "**/nas/*/cache": {"deep/cache/d", "nas2/cache/e"}, "#recycle": {"#recycle/old"}, "#recycle/": {"#recycle/old"},
		"/*/cache": {"deep/cache/d", "nas2/cache/e"}, "deep/cache": {"deep/cache/d"}, "cache": {"cache/c", "deep/cache/d", "nas2/cache/e"}, "nas2/cache": {"nas2/cache/e"},
		"# recycle": nil, src: nil, base + "/home/*": nil, "nas": nil, "Keep": nil, "me/cache": nil, "/nas/cache": nil, "other/cache": nil, "~": nil,
	} {
		if line == "Keep" && filename.Local.AnyCase {
			gone = []string{"keep"}
		}
		list := filepath.Join(t.TempDir(), "list")
		write(t, list, []byte("# a comment\n\n"+line+"\n#disabled\n"))
		for from, options := range map[string]BackupOptions{"option": {Exclude: []string{line}}, "file": {ExcludeFrom: []string{list}}} {
			options.Paths = []string{src}
			s := backUpWith(t, v, options)
			var want []string
			for _, name := range all {
				if !slices.Contains(gone, name) {
					want = append(want, name)
				}
			}
			var got []string
			for _, path := range pathsOf(t, v, src) {
				if info, err := os.Stat(src + "/" + path); err == nil && info.Mode().IsRegular() {
					got = append(got, path)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s %q: saved %q, want %q", from, line, got, want)
			}
			if told := slices.Contains(s.Unused, line); told != (gone == nil && line != "# recycle") {
				t.Errorf("%s %q: unused %q", from, line, s.Unused)
			}
		}
	}
	// A path through a link has two names.
	symlink(t, src, base+"/short")
	for _, line := range []string{base + "/short/cache", src + "/cache", "short/cache", "nas/cache"} {
		s := backUpWith(t, v, BackupOptions{Paths: []string{base + "/short"}, Exclude: []string{line}})
		if got := pathsOf(t, v, base+"/short"); slices.Contains(got, "cache/c") || len(s.Unused) > 0 {
			t.Errorf("%s: saved %q", line, got)
		}
	}
	// What git would find below the path keeps that meaning.
	write(t, src+"/nas/cache/inner", nil)
	backUpWith(t, v, BackupOptions{Paths: []string{src}, Exclude: []string{"nas/cache"}})
	if got := pathsOf(t, v, src); !slices.Contains(got, "cache/c") || slices.Contains(got, "nas/cache") {
		t.Errorf("saved %q", got)
	}
}

// TestNewlyLeftOut: what a rule takes away from the last backup is named once.
func TestNewlyLeftOut(t *testing.T) {
	v, _ := newVault(t)
	src := filepath.Join(t.TempDir(), "src")
	for _, name := range []string{"a/cache/x", "a/cache/y", "b.tmp", "c", "new.tmp"} {
		write(t, src+"/"+name, []byte(name))
	}
	waitUntilSettled(t, src)
	run := func(exclude ...string) (out []string) {
		backUpWith(t, v, BackupOptions{Paths: []string{src}, Exclude: exclude, LeftOut: func(path string) { out = append(out, filepath.ToSlash(path[len(src):])) }})
		return out
	}
	if out := run("new.tmp"); len(out) > 0 {
		t.Errorf("first: %q", out)
	}
	if out := run("*.tmp", "./a/cache"); !slices.Equal(out, []string{"/a/cache", "/b.tmp"}) {
		t.Errorf("new rules: %q", out)
	}
	if out := run("*.tmp", "./a/cache"); len(out) > 0 {
		t.Errorf("again: %q", out)
	}
	run()
	write(t, src+"/a/cache/.skip", nil)
	var out []string
	backUpWith(t, v, BackupOptions{Paths: []string{src}, ExcludeIfPresent: []string{".skip"}, LeftOut: func(path string) { out = append(out, filepath.ToSlash(path[len(src):])) }})
	if !slices.Equal(out, []string{"/a/cache/x", "/a/cache/y"}) {
		t.Errorf("with a tag: %q", out)
	}
}

// TestExcludesInACodePage: a line that an editor did not save as UTF-8 leaves out what
// it names in western Windows, and is one rule that matched or did not.
func TestExcludesInACodePage(t *testing.T) {
	v, _ := newVault(t)
	src, list := filepath.Join(t.TempDir(), "src"), filepath.Join(t.TempDir(), "list")
	for _, name := range []string{"Müll/x", "a"} {
		write(t, src+"/"+name, []byte(name))
	}
	write(t, list, []byte("M\xfcll\r\nK\xe4se\r\n"))
	s := backUpWith(t, v, BackupOptions{Paths: []string{src}, ExcludeFrom: []string{list}})
	if got := pathsOf(t, v, src); slices.Contains(got, "Müll") || !slices.Contains(got, "a") {
		t.Errorf("saved %q", got)
	}
	if want := []string{"K\xe4se"}; !slices.Equal(s.Unused, want) || s.Warned != 1 {
		t.Errorf("unused %q, want %q; warned %d", s.Unused, want, s.Warned)
	}
}
