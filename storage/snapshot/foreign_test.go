package snapshot

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
	"gotong/storage/vault"
)

// commitTree commits a snapshot as another system makes it. Each file has its path in the
// snapshot as its content.
func commitTree(t *testing.T, v *vault.Vault, s vault.Snapshot, system vaultv1.Node_System, files ...string) {
	t.Helper()
	session, err := v.Begin(t.Context())
	must(t, err)
	defer session.Abort()
	w, err := session.NewWriter()
	must(t, err)
	top := &rootTree{}
	for _, file := range files {
		top.addPath(file)
	}
	var list func(*rootTree) vault.Ref
	list = func(dir *rootTree) vault.Ref {
		var nodes []*vaultv1.Node
		for _, c := range dir.children {
			n := &vaultv1.Node{Name: []byte(c.name), System: system, Mode: 0o755, Mtime: 1e9, MtimeNanos: 123_456_789}
			if c.backUp {
				n.Type, n.Size, n.Content = vaultv1.Node_FILE, uint64(len(c.path)), content(t, w, c.path)
			} else {
				n.Type, n.Whole, n.Content = vaultv1.Node_DIRECTORY, true, list(c).Proto()
			}
			nodes = append(nodes, n)
		}
		return listing(t, w, nodes...)
	}
	s.Created, s.Root = time.Now(), list(top)
	_, err = session.Commit(s)
	must(t, err)
}

// TestNamesThatTheTargetCannotHold: no file is lost or put over another, each change is
// said, and a second restore finds all as it should be.
func TestNamesThatTheTargetCannotHold(t *testing.T) {
	for system, c := range map[filename.Rules]map[string]string{
		filename.Windows: {"README": "README", "readme": "readme\uf000", "a:b/c": "a\uf03ab/c", "nul.txt": "nul\uf000.txt", `..\up`: "..\uf05cup", "end.": "end\uf02e"},
		filename.MacOS:   {"Cafe\u0301": "Cafe\u0301", "café": "café\uf000", "M\xfcll": "M\uf0fcll"},
	} {
		v, _ := newVault(t)
		var files []string
		changed := 0
		for name, local := range c {
			files = append(files, "/src/"+name)
			if name != local {
				changed++
			}
		}
		commitTree(t, v, vault.Snapshot{Paths: []string{"/src"}}, vaultv1.Node_UNIX, files...)
		target, said := t.TempDir(), 0
		options := RestoreOptions{Path: "/src", Verify: true, Delete: true, rules: system, Renamed: func(string, string) { said++ }}
		if s, _ := restoreInto(t, v, target, options); said != changed || int(s.Renamed) != changed || int(s.Verified) != len(c) {
			t.Errorf("%d changes were said of %d: %+v", said, changed, s)
		}
		if _, did := restoreInto(t, v, target, options); len(only(did, ActionUnchanged)) > 0 {
			t.Errorf("again: %q", only(did, ActionUnchanged))
		}
		options.Exclude = []string{"README", "Cafe*"}
		restoreInto(t, v, target, options)
		for name, local := range c {
			if got := readText(t, filepath.Join(target, local)); got != "/src/"+name {
				t.Errorf("%+q has the content of %+q", local, got)
			}
		}
	}
}

// TestPathsOfOtherSystems: they are found as people type them, on every system.
func TestPathsOfOtherSystems(t *testing.T) {
	for _, c := range []struct {
		snapshot vault.Snapshot
		system   vaultv1.Node_System
		file     string
		typed    []string
	}{
		{vault.Snapshot{Paths: []string{`C:\Jörg`}}, vaultv1.Node_WINDOWS, "/C/Jörg/A.txt", []string{`C:\Jörg\A.txt`, "c:/JÖRG/a.TXT", "/c/jörg/a.txt", "/Jörg/A.txt"}},
		{vault.Snapshot{Paths: []string{`\\nas\photos\`}}, vaultv1.Node_WINDOWS, "/UNC/nas/photos/a", []string{`\\NAS\Photos\a`}},
		{vault.Snapshot{Paths: []string{`D:\Old`}, WithoutDrives: true}, vaultv1.Node_UNIX, "/Old/a", []string{`d:\old\a`, "/Old/a"}},
		{vault.Snapshot{Paths: []string{"/Users"}}, vaultv1.Node_MACOS, "/Users/Cafe\u0301", []string{"/Users/Café", "/users/CAFÉ"}},
	} {
		v, _ := newVault(t)
		commitTree(t, v, c.snapshot, c.system, c.file)
		for _, typed := range c.typed {
			var got strings.Builder
			if err := Cat(t.Context(), v, vault.Latest, typed, &got, 0, -1); err != nil || got.String() != c.file {
				t.Errorf("%s gave %q: %v", typed, &got, err)
			}
			must(t, Versions(t.Context(), v, typed, func(Found) error { return nil }))
			target := t.TempDir()
			_, err := RestoreEverything(t.Context(), v, target, RestoreOptions{Path: typed})
			must(t, err)
			if got := readText(t, filepath.Join(target, path.Base(c.file))); got != c.file {
				t.Errorf("of everything, %s gave %q", typed, got)
			}
		}
		found := 0
		must(t, Find(t.Context(), v, FindOptions{Patterns: []string{path.Base(filename.InTree(c.typed[0]))}}, func(Found) error { found++; return nil }))
		if found != 1 {
			t.Errorf("%s was found %d times", c.typed[0], found)
		}
	}
}

// TestInPlaceOnAnotherSystem: what has no place here is named, and the rest comes back.
func TestInPlaceOnAnotherSystem(t *testing.T) {
	v, _ := newVault(t)
	own := filepath.Join(t.TempDir(), "own")
	write(t, own, []byte("own"))
	backUp(t, v, own)
	must(t, os.Remove(own))
	foreign := `Q:\foreign`
	if thisSystem == vaultv1.Node_WINDOWS {
		foreign = "/q/foreign"
	}
	commitTree(t, v, vault.Snapshot{Paths: []string{foreign}}, vaultv1.Node_UNIX, filename.InTree(foreign)+"/f")
	for _, at := range []string{"", foreign} {
		if _, err := Restore(t.Context(), v, vault.Latest, InPlace, RestoreOptions{Path: at, DryRun: true}); !errors.Is(err, ErrOtherSystem) {
			t.Fatalf("%q: %v", at, err)
		}
	}
	var why error
	s, err := RestoreEverything(t.Context(), v, InPlace, RestoreOptions{Verify: true, Skipped: func(_ string, err error) { why = err }})
	if err != nil || s.Skipped != 1 || s.Verified != 1 || !errors.Is(why, ErrOtherSystem) || readText(t, own) != "own" {
		t.Errorf("%+v, %v, %v", s, why, err)
	}
}

func TestAttributesOfMacOS(t *testing.T) {
	for to, want := range map[vaultv1.Node_System]string{vaultv1.Node_UNIX: "user.a user.com.apple.FinderInfo ", vaultv1.Node_MACOS: "com.apple.FinderInfo user.a "} {
		node := &vaultv1.Node{System: vaultv1.Node_MACOS, Xattrs: []*vaultv1.Xattr{{Name: []byte("com.apple.FinderInfo")}, {Name: []byte("user.a")}}}
		adaptMetadata(node, to)
		got := ""
		for _, x := range node.Xattrs {
			got += string(x.Name) + " "
		}
		if got != want {
			t.Errorf("on %v: %s", to, got)
		}
	}
}

func TestPathsAreSpelledAsOnAMac(t *testing.T) {
	base := t.TempDir()
	write(t, base+"/Cafe\u0301/Menu", nil)
	for insensitive, want := range map[bool]string{true: "Cafe\u0301/Menu/new", false: "CAFÉ/menu/new"} {
		s := speller{filename.MacOS, func(string) bool { return insensitive }, map[string]map[string][]string{}}
		if got := s.spell(filepath.Join(base, "CAFÉ/menu/new")); got != filepath.Join(base, want) {
			t.Errorf("%+q, not %+q", got, want)
		}
	}
}

// cloudDir is a directory whose files have become placeholders.
type cloudDir struct {
	sourceDir
	t *testing.T
}

func (d cloudDir) lstat(name string) (meta, error) {
	m, err := d.sourceDir.lstat(name)
	m.remote = m.kind == vaultv1.Node_FILE
	m.ctime++
	return m, err
}

func (d cloudDir) openFile(name string) (sourceFile, error) {
	d.t.Errorf("%s was fetched", name)
	return d.sourceDir.openFile(name)
}

// TestPlaceholdersAreNotFetched: what was read before it went to the cloud stays in every
// snapshot, and the rest is named.
func TestPlaceholdersAreNotFetched(t *testing.T) {
	v, _ := newVault(t)
	src := filepath.Join(t.TempDir(), "src")
	write(t, src+"/same", []byte("same"))
	write(t, src+"/changed", []byte("before"))
	waitUntilSettled(t, src)
	backUp(t, v, src)
	write(t, src+"/changed", []byte("afterwards"))
	write(t, src+"/new", []byte("new"))
	for range 2 {
		skipped := map[string]bool{}
		backUpWith(t, v, BackupOptions{Paths: []string{src},
			Skipped: func(path string, err error) { skipped[filepath.Base(path)] = errors.Is(err, errRemote) },
			openSource: func(path string) (sourceDir, error) {
				dir, err := openSource(path)
				return cloudDir{dir, t}, err
			}})
		back := restoreAll(t, v, src)
		if len(skipped) != 2 || !skipped["new"] || !skipped["changed"] || readText(t, back+"/same")+readText(t, back+"/changed") != "samebefore" {
			t.Errorf("skipped %v", skipped)
		}
	}
	backUp(t, v, src)
	compare(t, src, restoreAll(t, v, src))
}
