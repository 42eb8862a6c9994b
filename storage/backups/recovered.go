package backups

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"gotong/grid/control"
	"gotong/grid/settings"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
	"gotong/storage/snapshot"
	"gotong/storage/vault"
)

// errNotRestored says why a recovered set is not backed up, or still waits.
var errNotRestored = errors.New("it was recovered, and its files are not restored yet")

// isRecovered reports whether a set, or what is backed up by hand, came with gotong recover
// and is neither restored nor confirmed yet.
func (s *schedule) isRecovered(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	state, ok := s.states[name]
	return ok && state.Recovered
}

// endRecovery makes a recovered set one like all others.
func (s *schedule) endRecovery(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state, ok := s.states[name]; ok && state.Recovered {
		state.Recovered = false
		s.saveStates()
	}
}

// checkRecovered fails when a recovered set has no files on this disk, which would be an
// empty backup after a full one.
func checkRecovered(run backupRun) error {
	for _, path := range run.paths {
		if !isEmptyOrGone(path) {
			return nil
		}
	}
	return &control.Failure{Kind: controlv1.Kind_KIND_REFUSED, What: "set " + run.set + " was not backed up",
		Meaning: "its last backup has them; an empty one must not follow it", Next: restoreOrConfirm(run.set), Err: errNotRestored}
}

func isEmptyOrGone(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return err != nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return true
	}
	defer func() { _ = dir.Close() }() // only read
	names, _ := dir.Readdirnames(1)
	return len(names) == 0
}

// endIfRestored ends the recovery of a set if its new snapshot has everything that the
// last one before the recovery had.
func (v *Vault) endIfRestored(ctx context.Context, set, made string) {
	all, err := v.vault.Snapshots(ctx)
	if err == nil {
		before := newestOf(all, func(s vault.Snapshot) bool { return s.Set == set && !s.Unrestored && s.ID.String() != made })
		if before != nil {
			_, err = snapshot.Diff(ctx, v.vault, before.ID.String(), made, func(c snapshot.Change) error {
				if c.Kind == snapshot.Removed {
					return errNotRestored
				}
				return nil
			})
		}
	}
	if err != nil {
		v.logger.Info("a recovered set is not restored yet", "set", set, "err", err)
		return
	}
	v.schedule.endRecovery(set)
}

// recordRestored ends the recovery of the sets that a restore has put back to where they
// were, and that of all backups by hand if it has brought back everything.
func (v *Vault) recordRestored(run restoreRun, s snapshot.RestoreSummary) {
	if run.options.DryRun || s.Skipped > 0 || len(run.options.Include)+len(run.options.Exclude) > 0 {
		return
	}
	if run.everything && filename.InTree(run.options.Path) == "/" {
		v.schedule.endRecovery(byHand)
	}
	if !s.InPlace || !filename.Same(run.options.Path, s.Path) {
		return
	}
	for name := range v.schedule.configuredSets().Sets {
		if !v.schedule.isRecovered(name) || !run.everything && (s.Snapshot.Set != name || s.Snapshot.Unrestored) {
			continue
		}
		set, err := v.runOfSet(name)
		restored := err == nil
		for _, path := range set.paths {
			restored = restored && filename.IsWithin(path, s.Path) && (run.everything || s.Snapshot.Covers(path))
		}
		if restored {
			v.schedule.endRecovery(name)
		}
	}
}

// setsCopy returns what a snapshot says of the sets, or nil.
func (v *Vault) setsCopy() []byte {
	text, err := settings.EncodeSets(v.schedule.configuredSets().Sets)
	if err != nil {
		v.logger.Warn("gotong recover will not bring the backup sets back: they have to be configured again", "err", err)
		return nil
	}
	return text
}

// restoreOrConfirm says what the owner of a recovered set can do.
func restoreOrConfirm(set string) string {
	return "gotong restore --in-place --overwrite older puts everything back to where it was and keeps what is newer there; " +
		"if the files on this disk are all that you want of the set: gotong backup --set " + set + " --confirm"
}

// recoveredProblem tells a person that a recovered set waits.
func recoveredProblem(b *controlv1.BackupState) *controlv1.Problem {
	return &controlv1.Problem{
		Id:   "backup-recovered:" + b.Set,
		What: fmt.Sprintf("set %s was recovered, and its files may not all be back", b.Set),
		Why:  "until they are restored, or a new backup finds them all, its old backups are all kept and an empty folder is not backed up",
		Do:   restoreOrConfirm(b.Set),
	}
}

// maxLeftOutOfLatest bounds the paths that a restore names.
const maxLeftOutOfLatest = 100

// leftOutOfLatest returns the paths of which the newest snapshot does not have all that was
// ever backed up.
func leftOutOfLatest(all []vault.Snapshot, latest *vault.Snapshot) (out []string) {
	var named vault.Snapshot
	if !latest.Unrestored {
		named.Paths = slices.Clone(latest.Paths)
	}
	for i := len(all) - 1; i >= 0; i-- {
		for _, path := range all[i].Paths {
			if named.Covers(path) {
				continue
			}
			if len(out) == maxLeftOutOfLatest {
				return out
			}
			named.Paths = append(named.Paths, path)
			out = append(out, control.ValidText(path))
		}
	}
	return out
}
