package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"gotong/grid/control"
	"gotong/grid/disk"
	"gotong/grid/peernet"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage/snapshot"
	"gotong/storage/vault"
)

// restoreRun is one restore as a command wants it.
type restoreRun struct {
	snapshot   string // what the user calls it
	everything bool   // instead: the newest state of all that was ever backed up
	target     string // absolute; if empty, where it was backed up
	options    snapshot.RestoreOptions
}

var (
	comparisons = map[string]snapshot.Compare{"": snapshot.CompareContent, "content": snapshot.CompareContent,
		"times": snapshot.CompareTimes, "nothing": snapshot.CompareNothing}
	overwrites = map[string]snapshot.Overwrite{"": snapshot.OverwriteAny, "any": snapshot.OverwriteAny,
		"older": snapshot.OverwriteOlder, "none": snapshot.OverwriteNone}
)

// newRestoreRun returns the restore that a command asks for.
func newRestoreRun(r *controlv1.RestoreRequest) (restoreRun, error) {
	run := restoreRun{snapshot: r.Snapshot, everything: r.Everything, target: string(r.Target), options: snapshot.RestoreOptions{
		Path: string(r.Path), Include: r.Include, Exclude: r.Exclude, Delete: r.Delete, DryRun: r.DryRun, Verify: r.Verify,
	}}
	var known bool
	if run.options.Compare, known = comparisons[r.Compare]; !known {
		return run, control.Usage(fmt.Sprintf("cannot compare by %q: want content, times or nothing", r.Compare), "gotong restore --help")
	}
	if run.options.Overwrite, known = overwrites[r.Overwrite]; !known {
		return run, control.Usage(fmt.Sprintf("cannot overwrite %q: want any, older or none", r.Overwrite), "gotong restore --help")
	}
	if r.InPlace && run.target == "" {
		return run, nil
	}
	return run, wantAbsolute(run.target)
}

// Restore writes a snapshot, or the part below path, into target.
func (v *Vault) Restore(ctx context.Context, name, path, target string, progress func(snapshot.Progress), skipped func(path string, err error)) (*controlv1.RestoreSummary, error) {
	return v.runRestore(ctx, restoreRun{snapshot: name, target: target, options: snapshot.RestoreOptions{Path: path, Progress: progress, Skipped: skipped}})
}

// RestoreEverything writes the newest state of all that was ever backed up, or the part
// below path, into target, or to where it was if target is empty.
func (v *Vault) RestoreEverything(ctx context.Context, path, target string) (*controlv1.RestoreSummary, error) {
	return v.runRestore(ctx, restoreRun{everything: true, target: target, options: snapshot.RestoreOptions{Path: path}})
}

func (v *Vault) runRestore(ctx context.Context, run restoreRun) (*controlv1.RestoreSummary, error) {
	name, err := v.snapshotName(ctx, run.snapshot, run.options.Path)
	if err != nil {
		return nil, err
	}
	run.options.Never, run.options.Logger = []string{v.home.Dir}, v.logger
	if !run.options.DryRun {
		v.restoring.Add(1)
		defer v.restoring.Add(-1)
	}
	var s snapshot.RestoreSummary
	if run.everything {
		s, err = snapshot.RestoreEverything(ctx, v.vault, run.target, run.options)
	} else {
		s, err = snapshot.Restore(ctx, v.vault, name, run.target, run.options)
	}
	if err != nil {
		return nil, v.restoreFailure(run.snapshot, cmp.Or(run.target, run.options.Path, "the backed up folders"), err)
	}
	v.recordRestored(run, s)
	out := &controlv1.RestoreSummary{
		Files: s.Files, Bytes: s.Bytes, Seconds: s.Duration.Seconds(), Skipped: s.Skipped, Lost: s.Lost, Snapshots: uint32(s.Snapshots),
		Target: control.ValidText(s.Target), Renamed: s.Renamed, FetchedBytes: s.FetchedBytes, Actions: s.Actions, Unowned: s.Unowned,
		Verified: s.Verified, VerifiedBytes: s.VerifiedBytes, DryRun: run.options.DryRun,
	}
	if run.everything {
		return out, nil
	}
	out.Snapshot = s.Snapshot.ID.String()
	all, _ := v.vault.Snapshots(ctx) // without them it is not known what else there was
	out.Missing = vanishedPaths(all, &s.Snapshot)
	if run.snapshot == vault.Latest && run.options.Path == "" {
		out.LeftOut = leftOutOfLatest(all, &s.Snapshot)
	}
	return out, nil
}

// readFailure explains why a snapshot cannot be read. name is what the user called it.
func (v *Vault) readFailure(name string, err error) error {
	switch {
	case errors.Is(err, vault.ErrNoSnapshot), errors.Is(err, vault.ErrAmbiguous):
		return &control.Failure{Kind: controlv1.Kind_KIND_USAGE, What: err.Error(), Next: "gotong snapshots"}
	case errors.Is(err, snapshot.ErrNoPath):
		snapshot, _, _ := strings.Cut(name, ":")
		return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: err.Error(), Next: "gotong ls " + snapshot}
	case errors.Is(err, snapshot.ErrNotFile):
		return &control.Failure{Kind: controlv1.Kind_KIND_USAGE, What: err.Error(), Next: "gotong restore for directories, gotong ls to look"}
	}
	return v.explainTooFew(err)
}

// restoreFailure explains why a restore into target ended early.
func (v *Vault) restoreFailure(name, target string, err error) error {
	var denied *fs.PathError
	switch {
	case errors.Is(err, snapshot.ErrPattern):
		return control.Usage(err.Error(), "gotong restore --help")
	case errors.Is(err, snapshot.ErrOtherSystem):
		return &control.Failure{Kind: controlv1.Kind_KIND_USAGE, What: "this " + err.Error(), Meaning: "nothing was restored", Next: "--to DIR restores it into a folder"}
	case disk.IsFull(err):
		return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: "the disk with " + target + " is full",
			Meaning: "files that are there under their names are whole; the others are not restored", Next: "free some space, then the same command again"}
	case errors.Is(err, snapshot.ErrTarget) && errors.As(err, &denied):
		return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: fmt.Sprintf("cannot write into %s: %v", target, denied.Err),
			Meaning: "nothing was restored", Next: "another --to DIR"}
	}
	return v.readFailure(name, err)
}

// Restore writes a snapshot and streams how far it is.
func (c Commands) Restore(r *controlv1.RestoreRequest, stream controlv1.Control_RestoreServer) error {
	out := &control.EventSink[controlv1.RestoreEvent]{Send: stream.Send}
	run, err := newRestoreRun(r)
	if err != nil {
		return err
	}
	rates := c.Vault.watchRates(func(t peernet.Traffic) uint64 { return t.Received })
	run.options.Progress = func(p snapshot.Progress) {
		out.Put(&controlv1.RestoreEvent{Event: &controlv1.RestoreEvent_Progress{Progress: &controlv1.RestoreProgress{
			Files: p.Files, Bytes: p.Bytes, DuplicateBytes: p.DuplicateBytes, TotalFiles: p.TotalFiles, TotalBytes: p.TotalBytes,
			Holders: rates.ratesAt(time.Now()),
		}}})
	}
	run.options.Skipped = func(path string, err error) {
		out.Put(&controlv1.RestoreEvent{Event: &controlv1.RestoreEvent_Skipped{Skipped: skippedItem(path, c.Vault.explainTooFew(err))}})
	}
	run.options.Renamed = func(path, was string) {
		out.Put(&controlv1.RestoreEvent{Event: &controlv1.RestoreEvent_Renamed{Renamed: &controlv1.RenamedItem{Path: []byte(path), Was: []byte(was)}}})
	}
	if r.Items {
		run.options.Done = func(action, path string) {
			out.Put(&controlv1.RestoreEvent{Event: &controlv1.RestoreEvent_Item{Item: &controlv1.RestoreItem{Action: action, Path: []byte(path)}}})
		}
	}
	summary, err := c.Vault.runRestore(stream.Context(), run)
	if err != nil {
		return err
	}
	return out.Put(&controlv1.RestoreEvent{Event: &controlv1.RestoreEvent_Summary{Summary: summary}})
}
