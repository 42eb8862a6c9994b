package snapshot

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotong/storage/vault"
)

func readText(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// TestInPlaceThroughLinks: what was backed up through links comes back to where
// they lead, and nothing beside it is touched, with Delete too.
func TestInPlaceThroughLinks(t *testing.T) {
	v, _ := newVault(t)
	base, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	for name, text := range map[string]string{"disk/home/me/photos/p": "one", "disk/home/me/photos/deep/q": "two", "disk/home/you/mail": "yours",
		"big/films/f": "film", "dotfiles/bashrc": "alias", "dotfiles/other": "other"} {
		write(t, filepath.Join(base, name), []byte(text))
	}
	must(t, os.Link(base+"/disk/home/me/photos/p", base+"/disk/home/me/photos/twin"))
	links := map[string]string{"home": "disk/home", "disk/home/me/films": base + "/big/films", "disk/home/me/.bashrc": "../../../dotfiles/bashrc"}
	for name, to := range links {
		symlink(t, to, filepath.Join(base, name))
	}
	symlink(t, base+"/big", base+"/disk/home/me/photos/inner") // one of the snapshot's own
	paths := []string{base + "/home/me/photos", base + "/home/me/films", base + "/home/me/.bashrc"}
	backUp(t, v, paths...)
	spoil := func() {
		write(t, base+"/disk/home/me/photos/p", []byte("broken"))
		must(t, os.RemoveAll(base+"/disk/home/me/photos/deep"))
		write(t, base+"/disk/home/me/photos/extra", []byte("extra"))
		write(t, base+"/dotfiles/bashrc", []byte("broken"))
		must(t, os.RemoveAll(base+"/big/films")) // its link leads nowhere now
	}
	check := func(what string, extra bool) {
		t.Helper()
		for name, want := range map[string]string{"disk/home/me/photos/p": "one", "disk/home/me/photos/twin": "one", "disk/home/me/photos/deep/q": "two",
			"disk/home/you/mail": "yours", "big/films/f": "film", "dotfiles/bashrc": "alias", "dotfiles/other": "other"} {
			if got := readText(t, filepath.Join(base, name)); got != want {
				t.Errorf("%s: %s is %q, want %q", what, name, got, want)
			}
		}
		for name, to := range links {
			if got, err := os.Readlink(filepath.Join(base, name)); err != nil || got != to {
				t.Errorf("%s: link %s leads to %q: %v", what, name, got, err)
			}
		}
		if _, err := os.Lstat(base + "/disk/home/me/photos/extra"); (err == nil) != extra {
			t.Errorf("%s: extra file: %v", what, err)
		}
		for _, dir := range []string{"", "disk/home/me/photos", "dotfiles", "big/films"} {
			if left, _ := filepath.Glob(filepath.Join(base, dir, temporaryPrefix+"*")); len(left) > 0 {
				t.Errorf("%s: left over: %q", what, left)
			}
		}
	}
	spoil()
	_, said := restoreInto(t, v, InPlace, RestoreOptions{Delete: true, DryRun: true})
	_, did := restoreInto(t, v, InPlace, RestoreOptions{Delete: true, Verify: true})
	check("from /", false)
	delete(did, filepath.Join(base, "home/me/photos/twin")) // a dry run finds it linked already
	if !slices.Equal(only(said, ActionUnchanged), only(did, ActionUnchanged)) {
		t.Errorf("said %q, did %q", only(said, ActionUnchanged), only(did, ActionUnchanged))
	}
	spoil()
	restoreInto(t, v, base+"/home", RestoreOptions{Path: base + "/home", Verify: true})
	check("from /home", true)
	spoil()
	for _, path := range paths[:2] {
		restoreInto(t, v, path, RestoreOptions{Path: path, Verify: true})
	}
	restoreInto(t, v, base+"/home/me", RestoreOptions{Path: paths[2], Verify: true})
	check("one by one", true)
}

// TestLinksElsewhereAreNotFollowed: a link in another target is not one that the
// backup followed; with Delete it is not removed either when it is only on the way.
func TestLinksElsewhereAreNotFollowed(t *testing.T) {
	v, _ := newVault(t)
	base := t.TempDir()
	write(t, base+"/home/me/f", []byte("f"))
	backUp(t, v, base+"/home/me")
	target, outside := t.TempDir(), t.TempDir()
	symlink(t, outside, target+"/home")
	var skipped []string
	restoreInto(t, v, target, RestoreOptions{Path: base, Delete: true, Skipped: func(path string, _ error) { skipped = append(skipped, path) }})
	if to, err := os.Readlink(target + "/home"); err != nil || to != outside || len(skipped) == 0 {
		t.Errorf("link to %q: %v; skipped %q", to, err, skipped)
	}
	if entries, err := os.ReadDir(outside); err != nil || len(entries) > 0 {
		t.Errorf("written outside the target: %v %v", entries, err)
	}
}

// TestLinksInsideAreNotFollowed: a directory that was replaced by a link since the
// backup does not lead a restore of just that directory elsewhere.
func TestLinksInsideAreNotFollowed(t *testing.T) {
	v, _ := newVault(t)
	base := t.TempDir()
	src, outside := base+"/src", t.TempDir()
	write(t, src+"/current/deep/f", []byte("f"))
	write(t, outside+"/precious", []byte("precious"))
	write(t, outside+"/deep/precious", []byte("precious"))
	backUp(t, v, src)
	must(t, os.RemoveAll(src+"/current"))
	symlink(t, outside, src+"/current")
	for _, at := range []string{src + "/current", src + "/current/deep"} {
		_, err := Restore(t.Context(), v, vault.Latest, at, RestoreOptions{Path: at, Delete: true})
		if !errors.Is(err, ErrTarget) || !errors.Is(err, errLink) {
			t.Errorf("%s: %v", at, err)
		}
	}
	if readText(t, outside+"/precious")+readText(t, outside+"/deep/precious") != "preciousprecious" {
		t.Error("changed outside")
	}
	restoreInto(t, v, src, RestoreOptions{Path: src, Delete: true})
	if got := readText(t, src+"/current/deep/f"); got != "f" {
		t.Errorf("restored %q", got)
	}
	must(t, os.RemoveAll(src+"/current"))
	restoreInto(t, v, src+"/current/deep", RestoreOptions{Path: src + "/current/deep", Delete: true})
	if got := readText(t, src+"/current/deep/f"); got != "f" {
		t.Errorf("restored %q", got)
	}
}

// TestDeleteSparesWhatIsExcluded: nor does a new directory go that has it.
func TestDeleteSparesWhatIsExcluded(t *testing.T) {
	v, _ := newVault(t)
	home := t.TempDir()
	setHome(t, home)
	src := home + "/src"
	write(t, src+"/a", []byte("a"))
	backUp(t, v, src)
	for _, name := range []string{"new/x.log", "new/y", "drafts/z", "gone/g"} {
		write(t, src+"/"+name, []byte(name))
	}
	var skipped []string
	restoreInto(t, v, InPlace, RestoreOptions{Delete: true, Exclude: []string{"*.log", "~/src/drafts"}, Skipped: func(path string, err error) { skipped = append(skipped, err.Error()) }})
	for name, want := range map[string]bool{"new/x.log": true, "new/y": true, "drafts/z": true, "gone": false} {
		if _, err := os.Lstat(src + "/" + name); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
	if len(skipped) != 1 || !strings.Contains(skipped[0], "x.log is excluded") {
		t.Errorf("skipped %q", skipped)
	}
}
