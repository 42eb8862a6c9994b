package gridtest_test

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"gotong/grid/gridtest"
	"gotong/grid/settings"
	controlv1 "gotong/proto/control/v1"
)

// hasProblem reports whether status lists a problem.
func hasProblem(status *controlv1.StatusResponse, id string) bool {
	return slices.ContainsFunc(status.Problems, func(p *controlv1.Problem) bool { return p.Id == id })
}

// TestRecoveredSets: a recovered machine has the sets of the lost one. Until their files
// are back nothing of the old backups is forgotten and no empty folder is backed up.
func TestRecoveredSets(t *testing.T) {
	skipShort(t)
	photos, docs, letters := source(t, "photo", "second"), source(t, "doc", "old"), source(t, "letter")
	gridtest.Run(t, gridtest.ClusterConfig{Peers: 3, Reconfigure: func(i int, c *settings.Config) {
		if i > 0 {
			return
		}
		every := settings.Period(10 * time.Minute)
		c.Backup.Sets = map[string]settings.SetConfig{
			"photos": {Paths: []string{photos}, Every: every, Keep: settings.KeepConfig{Last: 1}},
			"docs":   {Paths: []string{docs}, Every: every},
		}
	}}, func(t *testing.T, c *gridtest.Cluster) {
		old := c.Peers[0]
		time.Sleep(5 * time.Minute) // both sets were backed up
		if _, err := backupOf(t, old, letters); err != nil {
			t.Fatal(err)
		}
		old.Stop()
		empty := func(dir string) {
			if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
				t.Fatal(err)
			}
		}
		empty(photos)
		empty(letters)
		c.Wait("it is away", func() bool { return c.Peers[1].Alive() == 2 })
		fresh, found, err := c.Recover(old.Phrase, c.Peers[1], nil)
		if err != nil {
			t.Fatal(err)
		}
		if names := slices.Sorted(maps.Keys(found.Sets.Sets)); !slices.Equal(names, []string{"docs", "photos"}) || found.Sets.Sets["photos"].Keep.Last != 1 {
			t.Fatalf("recovered sets %+v", found.Sets)
		}
		c.WaitAlive(3)
		before := setOf(t, statusOf(t, fresh.Peer), "photos")
		if !before.Recovered || before.Schedule != "every 10m" || before.LastUnix == 0 {
			t.Errorf("after the recovery: %+v", before)
		}

		// The documents are on this disk, as before. The photos are not.
		time.Sleep(30 * time.Minute)
		status := statusOf(t, fresh.Peer)
		if s := setOf(t, status, "docs"); s.Recovered || s.AgeSeconds > 700 || hasProblem(status, "backup-recovered:docs") {
			t.Errorf("docs, which are there: %+v", s)
		}
		if s := setOf(t, status, "photos"); !s.Recovered || s.Snapshot != before.Snapshot || s.Failed != "" || !hasProblem(status, "backup-recovered:photos") {
			t.Errorf("photos, whose folder is empty: %+v, %v", s, status.Problems)
		}

		// Something new in the folder is backed up, and the old backup stays.
		if err := os.WriteFile(filepath.Join(photos, "new"), []byte("new"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Minute)
		if s := setOf(t, statusOf(t, fresh.Peer), "photos"); !s.Recovered || s.Snapshot == before.Snapshot {
			t.Errorf("photos, of which one is new: %+v", s)
		}
		target := t.TempDir()
		if _, err := restoreOf(t, fresh, before.Snapshot, target); err != nil {
			t.Errorf("the backup from before the recovery: %v", err)
		}

		// To restore a part of everything does not mean that all is back.
		if _, err := fresh.RestoreEverything(t.Context(), docs, t.TempDir()); err != nil {
			t.Fatal(err)
		}

		// A backup by hand of a folder that is not restored does not hide what was in it.
		if err := os.WriteFile(filepath.Join(letters, "new"), []byte("new"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := backupOf(t, fresh, letters); err != nil {
			t.Fatal(err)
		}

		// One restore brings all back, also what has no set.
		if _, err := fresh.RestoreEverything(t.Context(), "", target); err != nil {
			t.Fatal(err)
		}
		for _, f := range []struct{ dir, name, text string }{{photos, "a", "photo"}, {photos, "new", "new"}, {docs, "b", "old"}, {letters, "a", "letter"}, {letters, "new", "new"}} {
			wantFile(t, target, f.dir, f.name, f.text)
		}
		if _, err := backupOf(t, fresh, letters); err != nil { // now what it lacks was deleted
			t.Fatal(err)
		}
		again := t.TempDir()
		if _, err := fresh.RestoreEverything(t.Context(), "", again); err != nil {
			t.Fatal(err)
		}
		wantFile(t, again, letters, "new", "new")
		if _, err := os.Stat(gridtest.RestoredPath(again, letters, "a")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("a letter that was deleted after the restore is back: %v", err)
		}
		if !setOf(t, statusOf(t, fresh.Peer), "photos").Recovered {
			t.Error("files in another directory are not where the set wants them")
		}
		for _, name := range []string{"a", "b"} { // moved there by hand
			if err := os.Rename(gridtest.RestoredPath(target, photos, name), filepath.Join(photos, name)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(15 * time.Minute)
		status = statusOf(t, fresh.Peer)
		if s := setOf(t, status, "photos"); s.Recovered || s.Untidy != "" {
			t.Errorf("photos, which are back: %+v", s)
		}
		answer, err := fresh.Forget(t.Context(), &controlv1.ForgetRequest{Set: "photos", Keep: &controlv1.KeepPolicy{Last: 1}, DryRun: true})
		if err != nil || answer.Forgotten != 0 {
			t.Errorf("the rules of the set keep one snapshot, and %d more are there, %v", answer.GetForgotten(), err)
		}
	})
}
