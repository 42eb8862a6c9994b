package snapshot

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotong/storage"
	"gotong/storage/filename"
	"gotong/storage/vault"
)

// everythingIn restores everything into a new directory and returns the texts of the
// files that are there below base. A listing of everything must have the same files.
func everythingIn(t *testing.T, v *vault.Vault, base string) map[string]string {
	t.Helper()
	target := t.TempDir()
	s, err := RestoreEverything(t.Context(), v, target, RestoreOptions{Verify: true, Skipped: func(path string, err error) { t.Errorf("%s: %v", path, err) }})
	must(t, err)
	out := map[string]string{}
	must(t, filepath.WalkDir(target+filename.InTree(base), func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		out[filepath.ToSlash(path[len(target+filename.InTree(base))+1:])] = string(text)
		return err
	}))
	if s.Files != uint64(len(out)) || s.Verified != s.Files {
		t.Errorf("%d files there, %d restored, %d verified", len(out), s.Files, s.Verified)
	}
	listed := 0
	must(t, ListEverything(t.Context(), v, base, true, func(e Entry) error {
		if e.Type == "file" {
			listed++
			if text, ok := out[strings.TrimPrefix(e.Path, filename.InTree(base)+"/")]; !ok || uint64(len(text)) != e.Size {
				t.Errorf("%s with %d bytes is listed and not restored", e.Path, e.Size)
			}
		}
		return nil
	}))
	if listed != len(out) {
		t.Errorf("%d files are listed, %d restored", listed, len(out))
	}
	return out
}

func wantTexts(t *testing.T, got map[string]string, want ...string) {
	t.Helper()
	var have []string
	for path, text := range got {
		have = append(have, path+"="+text)
	}
	slices.Sort(have)
	slices.Sort(want)
	if !slices.Equal(have, want) {
		t.Errorf("restored %q, want %q", have, want)
	}
}

// TestRestoreEverything: what was backed up separately comes back together, each path
// in its newest state.
func TestRestoreEverything(t *testing.T) {
	v, _ := newVault(t)
	if _, err := RestoreEverything(t.Context(), v, t.TempDir(), RestoreOptions{}); !errors.Is(err, vault.ErrNoSnapshot) {
		t.Errorf("before the first backup: %v", err)
	}
	base := t.TempDir()
	files := func(texts ...string) {
		for _, text := range texts {
			name, content, _ := strings.Cut(text, "=")
			write(t, base+"/"+name, []byte(content))
		}
		waitUntilSettled(t, base)
	}
	files("docs/a=1", "docs/gone=1", "docs/sub/gone=1", "docs/film.iso=1", "photos/p=1", "letter=1", "home/old/x=1", "home/deep/keep=1", "home/deep/raw=1")
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/docs"}})
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/photos"}, Set: "photos"})
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/letter"}})
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/home/deep"}})
	wantTexts(t, everythingIn(t, v, base), "docs/a=1", "docs/gone=1", "docs/sub/gone=1", "docs/film.iso=1", "photos/p=1", "letter=1", "home/deep/keep=1", "home/deep/raw=1")

	// Deleted between two backups of the path, by whichever set; and one path in another.
	must(t, errors.Join(os.Remove(base+"/docs/gone"), os.RemoveAll(base+"/docs/sub"), os.Remove(base+"/letter")))
	files("docs/a=2", "docs/new=2", "photos/p=2", "home/deep/keep=2", "home/deep/raw=2")
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/docs"}, Set: "docs"})
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/home"}, Set: "home", Exclude: []string{"raw"}})
	wantTexts(t, everythingIn(t, v, base), "docs/a=2", "docs/new=2", "docs/film.iso=1", "photos/p=1", "letter=1", "home/old/x=1", "home/deep/keep=2", "home/deep/raw=1")

	// The newest is inside of an older one, of which the rest is as it was.
	files("home/old/x=3", "home/deep/keep=3")
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/home/old/x"}})
	wantTexts(t, everythingIn(t, v, base), "docs/a=2", "docs/new=2", "docs/film.iso=1", "photos/p=1", "letter=1", "home/old/x=3", "home/deep/keep=2", "home/deep/raw=1")
}

// TestEverythingWithWhatWasAway: a drive that was away at the newest backup, and files
// that were not restored yet after a recovery, come from older backups.
func TestEverythingWithWhatWasAway(t *testing.T) {
	v, _ := newVault(t)
	base := t.TempDir()
	write(t, base+"/docs/a", []byte("1"))
	write(t, base+"/docs/b", []byte("1"))
	write(t, base+"/stick/s", []byte("1"))
	waitUntilSettled(t, base)
	options := BackupOptions{Paths: []string{base + "/docs", base + "/stick"}, Set: "s", Skipped: func(string, error) {}}
	backUpWith(t, v, options)
	must(t, os.Remove(base+"/stick/s"))
	write(t, base+"/docs/a", []byte("22"))
	backUpWith(t, v, options)
	backUpWith(t, v, options)
	wantTexts(t, everythingIn(t, v, base), "docs/a=22", "docs/b=1", "stick/s=1")

	must(t, os.Remove(base+"/docs/b"))
	write(t, base+"/docs/c", []byte("3"))
	options.Unrestored = true
	backUpWith(t, v, options)
	wantTexts(t, everythingIn(t, v, base), "docs/a=22", "docs/b=1", "docs/c=3", "stick/s=1")
	options.Unrestored = false // now b was deleted on purpose
	backUpWith(t, v, options)
	wantTexts(t, everythingIn(t, v, base), "docs/a=22", "docs/c=3", "stick/s=1")
}

// TestFolderOfEverything: a folder of everything is read several times, to count it, to
// restore it and to verify it.
func TestFolderOfEverything(t *testing.T) {
	v, _ := newVault(t)
	base := t.TempDir()
	write(t, base+"/docs/sub/a", []byte("a"))
	waitUntilSettled(t, base)
	backUpWith(t, v, BackupOptions{Paths: []string{base}})
	for range 20 {
		target := t.TempDir()
		s, err := RestoreEverything(t.Context(), v, target, RestoreOptions{Path: base + "/docs", Verify: true, Progress: func(Progress) {}})
		must(t, err)
		if text, _ := os.ReadFile(target + "/sub/a"); string(text) != "a" || s.Files != 1 || s.Verified != 1 {
			t.Fatalf("restored %q: %+v", text, s)
		}
	}
}

// TestEverythingKeepsHardLinksApart: snapshots number their files with several names
// alike, and these are not taken for the same.
func TestEverythingKeepsHardLinksApart(t *testing.T) {
	v, _ := newVault(t)
	base := t.TempDir()
	for _, dir := range []string{"one", "two"} {
		write(t, base+"/"+dir+"/a", []byte(dir))
		must(t, os.Link(base+"/"+dir+"/a", base+"/"+dir+"/b"))
		waitUntilSettled(t, base)
		backUpWith(t, v, BackupOptions{Paths: []string{base + "/" + dir}})
	}
	target := t.TempDir()
	_, err := RestoreEverything(t.Context(), v, target, RestoreOptions{})
	must(t, err)
	for _, dir := range []string{"one", "two"} {
		a, errA := os.Stat(target + filename.InTree(base) + "/" + dir + "/a")
		b, errB := os.Stat(target + filename.InTree(base) + "/" + dir + "/b")
		text, err := os.ReadFile(target + filename.InTree(base) + "/" + dir + "/b")
		if must(t, errors.Join(errA, errB, err)); !os.SameFile(a, b) || string(text) != dir {
			t.Errorf("%s: %q, one file: %v", dir, text, os.SameFile(a, b))
		}
	}
}

// TestEverythingWithLostData: one backup of which all is lost does not keep the others
// from coming back, and the restore says that something is missing.
func TestEverythingWithLostData(t *testing.T) {
	v, segments := newVault(t)
	base := t.TempDir()
	write(t, base+"/old/a", []byte("old"))
	write(t, base+"/new/a", []byte("new"))
	waitUntilSettled(t, base)
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/old"}})
	clear(segments.segments)
	backUpWith(t, v, BackupOptions{Paths: []string{base + "/new"}})
	if _, err := RestoreEverything(t.Context(), v, t.TempDir(), RestoreOptions{}); !errors.Is(err, storage.ErrTooFewShards) {
		t.Errorf("while friends who may have it are away: %v", err)
	}
	segments.gone = storage.ErrLost
	target, skipped := t.TempDir(), 0
	s, err := RestoreEverything(t.Context(), v, target, RestoreOptions{Skipped: func(string, error) { skipped++ }})
	must(t, err)
	text, err := os.ReadFile(target + filename.InTree(base) + "/new/a")
	if must(t, err); string(text) != "new" || s.Lost == 0 || skipped == 0 {
		t.Errorf("%q restored, %d lost, %d skipped", text, s.Lost, skipped)
	}
}

// TestNewestParts: which snapshots the newest state of everything needs.
func TestNewestParts(t *testing.T) {
	made := func(id byte, set string, missing []string, paths ...string) vault.Snapshot {
		return vault.Snapshot{ID: vault.SnapshotID{id}, Set: set, Paths: paths, Missing: missing, ListsMissing: true}
	}
	unrestored := func(s vault.Snapshot) vault.Snapshot { s.Unrestored = true; return s }
	old := func(s vault.Snapshot) vault.Snapshot { s.ListsMissing = false; return s }
	for name, c := range map[string]struct {
		all  []vault.Snapshot // oldest first
		want []string
	}{
		"a path in its newest state":        {[]vault.Snapshot{made(1, "", nil, "/a"), made(2, "", nil, "/b"), made(3, "", nil, "/a")}, []string{"3 /a", "2 /b"}},
		"a path that left its set":          {[]vault.Snapshot{made(1, "s", nil, "/a", "/b"), made(2, "s", nil, "/a")}, []string{"2 /a", "1 /b"}},
		"one path of two sets":              {[]vault.Snapshot{made(1, "s", nil, "/a"), made(2, "t", nil, "/a")}, []string{"2 /a", "1 /a"}},
		"a path that was away":              {[]vault.Snapshot{made(1, "s", nil, "/a", "/b"), made(2, "s", []string{"/b"}, "/a", "/b"), made(3, "s", []string{"/b"}, "/a", "/b")}, []string{"3 /a /b", "1 /b"}},
		"a drive that was away in a path":   {[]vault.Snapshot{made(1, "s", nil, "/a"), made(2, "s", []string{"/a/mnt"}, "/a"), made(3, "s", []string{"/a/mnt"}, "/a")}, []string{"3 /a", "1 /a/mnt"}},
		"not restored yet after recovery":   {[]vault.Snapshot{made(1, "s", nil, "/a"), made(2, "s", nil, "/a"), unrestored(made(3, "s", nil, "/a")), unrestored(made(4, "s", nil, "/a"))}, []string{"4 /a", "2 /a"}},
		"an earlier version, path away":     {[]vault.Snapshot{old(made(1, "s", nil, "/a")), old(made(2, "s", nil, "/a", "/gone"))}, []string{"2 /a /gone"}},
		"all of a machine":                  {[]vault.Snapshot{made(1, "", nil, "/"), made(2, "", nil, "/a")}, []string{"2 /a", "1 /"}},
		"paths of a system with its drives": {[]vault.Snapshot{made(1, "", nil, `C:\Users`)}, []string{`1 C:\Users`}},
	} {
		t.Run(name, func(t *testing.T) {
			parts, err := newestParts(c.all, func(s vault.Snapshot) ([]string, error) { return []string{"/gone"}, nil })
			must(t, err)
			var got []string
			for _, p := range parts {
				got = append(got, strings.Join(append([]string{string('0' + rune(p.snapshot.ID[0]))}, slices.Sorted(slices.Values(p.paths))...), " "))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
