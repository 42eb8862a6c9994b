package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"gotong/grid/gridtest/longtest"
	"gotong/storage/filename"
)

// setStatus is what status says of a backup set.
type setStatus struct {
	Set       string
	Snapshot  string
	Schedule  string
	Failed    string
	Recovered bool
}

// TestEverythingBack: two sets with schedules, and things that were backed up by hand.
// The machine is deleted with all of them; the sheet of paper and one friend bring it all
// back with one restore, and the schedules go on.
func TestEverythingBack(t *testing.T) {
	longtest.Only(t)
	ctx := testContext(t)
	g := newGrid(t)
	you, _ := grow(ctx, t, g, 1)
	data := shortTempDir(t)
	photos, docs, letters, note := filepath.Join(data, "photos"), filepath.Join(data, "docs"), filepath.Join(data, "letters"), filepath.Join(data, "note")
	writeTree(t, photos, 1, 60, 400_000)
	writeTree(t, docs, 2, 20, 10_000)
	writeTree(t, letters, 3, 20, 10_000)
	must(t, os.WriteFile(note, []byte("three bytes"), 0o600))
	drafts := filepath.Join(data, "drafts")
	must(t, errors.Join(os.Mkdir(drafts, 0o700), os.WriteFile(drafts+"/good", []byte("good"), 0o600), os.WriteFile(drafts+"/bad", []byte("bad"), 0o600)))

	config := filepath.Join(you.Home, "config.yaml")
	text, err := os.ReadFile(config)
	must(t, err)
	must(t, os.WriteFile(config, fmt.Appendf(text, "\nbackup:\n  sets:\n    photos: {paths: [%q], every: 2s, keep: {last: 1}}\n    docs: {paths: [%q], every: 2s}\n    drafts: {paths: [%q]}\n", photos, docs, drafts), 0o600))
	must(t, you.Stop())
	must(t, you.Start(ctx)) // at once, where a reload may take a minute
	must(t, g.WaitAlive(ctx, you, 2))
	sets := func() map[string]setStatus {
		var status struct{ Backups []setStatus }
		must(t, you.JSON(ctx, &status, "status"))
		out := map[string]setStatus{}
		for _, b := range status.Backups {
			out[b.Set] = b
		}
		return out
	}
	eventually(ctx, t, time.Minute, "both sets are backed up", func() (bool, error) {
		now := sets()
		return now["photos"].Snapshot != "" && now["docs"].Snapshot != "", nil
	})
	byHand := func(args ...string) {
		t.Helper()
		eventually(ctx, t, time.Minute, "a backup by hand has its turn", func() (bool, error) {
			err := you.JSON(ctx, nil, append([]string{"backup"}, args...)...)
			if err != nil {
				if code, what := failure(t, err); code != 11 {
					return false, errors.New(what)
				}
			}
			return err == nil, nil
		})
	}
	byHand(letters)
	byHand(note)
	byHand("--set", "drafts")
	phrase, sheet := filepath.Join(shortTempDir(t), "phrase"), filepath.Join(shortTempDir(t), "sheet")
	must(t, os.WriteFile(phrase, []byte(you.Phrase), 0o600))
	must(t, you.Command(ctx, "recovery-sheet", "--phrase-file", phrase, "--out", sheet).Run())
	must(t, you.Kill())
	kept := filepath.Join(shortTempDir(t), "kept") // what the owner remembers
	must(t, errors.Join(os.RemoveAll(you.Home), os.Rename(data, kept), os.Mkdir(data, 0o700), os.Mkdir(photos, 0o700)))
	must(t, errors.Join(os.Remove(filepath.Join(kept, "drafts", "bad")), os.CopyFS(drafts, os.DirFS(filepath.Join(kept, "drafts")))))

	cmd := you.Command(ctx, "recover", "--sheet", sheet, "--name", "fresh", "--listen", "127.0.0.1:0", "--give", "1GB")
	said, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(said), "gotong restore --to DIR") || !strings.Contains(string(said), "photos") || !strings.Contains(string(said), "gotong notify test") {
		t.Fatalf("recover: %v\n%s", err, said)
	}
	must(t, you.Start(ctx))
	must(t, g.WaitAlive(ctx, you, 2))
	before := sets()
	if p := before["photos"]; !p.Recovered || p.Snapshot == "" || p.Schedule != "every 2s" {
		t.Errorf("photos after the recovery: %+v", before)
	}
	if code, what := failure(t, you.JSON(ctx, nil, "backup", "--set", "photos")); code != 13 || !strings.Contains(what, "recovered") {
		t.Errorf("a backup of the empty folder: exit code %d, %s", code, what)
	}
	byHand("--set", "drafts") // of which one is not back
	if !sets()["drafts"].Recovered {
		t.Error("drafts are not complete, and count as restored")
	}
	byHand("--set", "drafts", "--confirm") // nor wanted back
	if sets()["drafts"].Recovered {
		t.Error("drafts were confirmed, and still wait")
	}

	target := filepath.Join(shortTempDir(t), "back")
	for _, wait := range []time.Duration{50, 150, 300} { // killed wherever it is, and given again
		restoring := you.Command(ctx, "restore", "--target", target)
		must(t, restoring.Start())
		<-time.After(wait * time.Millisecond)
		must(t, you.Kill())
		_ = restoring.Wait() // it may have been through
		must(t, you.Start(ctx))
		must(t, g.WaitAlive(ctx, you, 2))
	}
	var all struct{ Files, Skipped, Snapshots int }
	must(t, you.JSON(ctx, &all, "restore", "--target", target))
	if all.Files != 102 || all.Skipped != 0 || all.Snapshots != 5 {
		t.Errorf("restored %+v", all)
	}
	sameTree(t, kept, filepath.Join(target, filename.InTree(data)))
	if left, err := filepath.Glob(filepath.Join(target, ".gotong*")); err != nil || len(left) > 0 {
		t.Errorf("left in the target: %q, %v", left, err)
	}
	var warning bytes.Buffer
	latest := you.Command(ctx, "restore", "latest", "--target", filepath.Join(shortTempDir(t), "latest"))
	latest.Stderr = &warning
	must(t, latest.Run())
	if s := warning.String(); !strings.Contains(s, photos) || !strings.Contains(s, "gotong restore --to DIR") {
		t.Errorf("restore latest does not say what it leaves out: %q", s)
	}

	time.Sleep(5 * time.Second)
	if now := sets()["photos"]; now.Snapshot != before["photos"].Snapshot || !now.Recovered || now.Failed != "" {
		t.Errorf("the empty folder was backed up: %+v", now)
	}
	must(t, you.JSON(ctx, nil, "restore", "--in-place"))
	sameTree(t, kept, data)
	eventually(ctx, t, time.Minute, "the schedules go on", func() (bool, error) {
		now := sets()
		return !slices.ContainsFunc([]string{"photos", "docs"}, func(set string) bool {
			return now[set].Recovered || now[set].Snapshot == before[set].Snapshot
		}), nil
	})
}
