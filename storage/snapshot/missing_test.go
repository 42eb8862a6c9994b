package snapshot

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"gotong/storage/vault"
)

// TestMissingPathLeavesNothing: a path that is away puts no directory into the
// snapshot, and the snapshot says that it lacks it.
func TestMissingPathLeavesNothing(t *testing.T) {
	v, _ := newVault(t)
	base := t.TempDir()
	src, stick, mount := filepath.Join(base, "src"), filepath.Join(base, "media", "stick", "photos"), filepath.Join(base, "mnt", "disk")
	write(t, src+"/f", []byte("f"))
	write(t, stick+"/p", []byte("p"))
	write(t, mount+"/m", []byte("m"))
	waitUntilSettled(t, src)
	var said []string
	options := BackupOptions{Paths: []string{src, stick, mount}, Host: "h",
		Skipped: func(path string, _ error) { said = append(said, "skipped "+path) },
		Warned:  func(path string, err error) { said = append(said, "warned "+path+" "+err.Error()) }}
	if s := backUpWith(t, v, options); len(s.Snapshot.Missing) > 0 || len(said) > 0 {
		t.Fatalf("missing %q, said %q", s.Snapshot.Missing, said)
	}
	must(t, os.Rename(base+"/media", base+"/unplugged"))
	must(t, os.Remove(mount+"/m")) // a drive that is away leaves its mount point
	s := backUpWith(t, v, options)
	if !slices.Equal(s.Snapshot.Missing, []string{stick, mount}) || len(said) != 2 || said[0] != "skipped "+stick || !strings.HasPrefix(said[1], "warned "+mount+" is empty") {
		t.Errorf("missing %q, said %q", s.Snapshot.Missing, said)
	}
	all, err := v.Snapshots(context.Background())
	must(t, err)
	if got := all[len(all)-1]; !slices.Equal(got.Missing, s.Snapshot.Missing) {
		t.Errorf("read back: missing %q", got.Missing)
	} else if found, err := FindMissing(context.Background(), v, got); err != nil || !slices.Equal(found, got.Missing) {
		t.Errorf("looked up: missing %q, %v", found, err)
	}
	write(t, mount+"/m", []byte("m")) // it is back
	restoreInto(t, v, InPlace, RestoreOptions{Delete: true})
	if _, err := os.Lstat(base + "/media"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the restore made a directory for what was away: %v", err)
	}
	if _, err := os.Lstat(mount + "/m"); err != nil {
		t.Errorf("the restore removed what was away at the backup: %v", err)
	}
	must(t, os.Rename(base+"/unplugged", base+"/media"))
	if s := backUpWith(t, v, options); s.NewFiles != 1 || len(s.Snapshot.Missing) > 0 { // m is known no more
		t.Errorf("back again: %+v", s)
	}
}

// TestUnreadableFileIsMissing: a backed up file counts like a directory.
func TestUnreadableFileIsMissing(t *testing.T) {
	v, _ := newVault(t)
	base := t.TempDir()
	write(t, base+"/f", []byte("f"))
	write(t, base+"/locked file", []byte("g"))
	s := backUpWith(t, v, BackupOptions{Paths: []string{base + "/f", base + "/locked file"}, openSource: openShare(new(bool)), Skipped: func(string, error) {}})
	if !slices.Equal(s.Snapshot.Missing, []string{filepath.Join(base, "locked file")}) {
		t.Errorf("missing %q", s.Snapshot.Missing)
	}
}

// TestKeepWhatOthersLack: snapshots that lack something do not push out those that
// have it, and are forgotten by the rules as well.
func TestKeepWhatOthersLack(t *testing.T) {
	at := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	night := func(n int, skipped uint64, missing ...string) vault.Snapshot {
		return vault.Snapshot{ID: vault.SnapshotID{byte(n)}, Created: at.AddDate(0, 0, n), Set: "s", Paths: []string{"/home", "/stick"}, Skipped: skipped, Missing: missing}
	}
	for name, c := range map[string]struct {
		nights []vault.Snapshot
		want   []byte
	}{
		"all whole": {[]vault.Snapshot{night(1, 0), night(2, 0), night(3, 0), night(4, 0)}, []byte{4, 3}},
		"a drive away": {[]vault.Snapshot{night(1, 0), night(2, 0), night(3, 0), night(4, 1, "/stick"), night(5, 1, "/stick"), night(6, 1, "/stick")},
			[]byte{6, 5, 3, 2}},
		"an empty mount point": {[]vault.Snapshot{night(1, 0), night(2, 0, "/stick"), night(3, 0, "/stick")}, []byte{3, 2, 1}},
		"a file that can never be read": {[]vault.Snapshot{night(1, 1), night(2, 1), night(3, 1), night(4, 2, "/stick"), night(5, 2, "/stick")},
			[]byte{5, 4, 3, 2}},
		"made by a version that did not say what is missing": {[]vault.Snapshot{night(1, 0), night(2, 1), night(3, 1), night(4, 1)}, []byte{4, 3, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			var got []byte
			for _, d := range ApplyPolicy(c.nights, Policy{Last: 2, GroupBy: DefaultGrouping, Location: time.UTC}, at.AddDate(1, 0, 0))[0].Decisions {
				if d.Keep {
					got = append(got, d.Snapshot.ID[0])
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("kept %v, want %v", got, c.want)
			}
		})
	}
}
