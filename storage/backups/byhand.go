package backups

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"gotong/grid/control"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage/snapshot"
	"gotong/storage/vault"
)

// Bounds of what status says of backups without a configured set.
const (
	maxByHand      = 50 // backups
	maxLabelPaths  = 10 // named of one
	containsWait   = 2 * time.Second
	maxKnownInside = 1000 // answers of contains that are remembered

	maxFailedByHand = 10                  // runs
	keepFailed      = 30 * 24 * time.Hour // nobody wants that backup any more
)

// madeByHand is a snapshot of no configured set, with those of its paths that no newer
// snapshot has.
type madeByHand struct {
	snapshot *vault.Snapshot
	paths    []string
}

// label names the backup: by its paths, or by the set that was configured once.
func (m madeByHand) label() string {
	if m.snapshot.Set != "" {
		return m.snapshot.Set
	}
	return control.ValidText(labelOf(m.paths))
}

func labelOf(paths []string) string {
	if len(paths) <= maxLabelPaths {
		return strings.Join(paths, " ")
	}
	return nameSome(paths[:maxLabelPaths], uint64(len(paths)))
}

// newestByHand returns the newest backup of each path that no configured set backs up,
// newest first. A path counts until a newer snapshot has it, or until all snapshots of it
// are forgotten.
func (v *Vault) newestByHand(ctx context.Context, all []vault.Snapshot) (out []madeByHand) {
	ctx, cancel := context.WithTimeout(ctx, containsWait)
	defer cancel()
	configured := v.schedule.configuredSets().Sets
	newer, sets := map[string]*vault.Snapshot{}, map[string]bool{}
	for i := range slices.Backward(all) {
		s := &all[i]
		if _, ok := configured[s.Set]; !ok && !sets[s.Set] {
			made := madeByHand{snapshot: s}
			for _, path := range s.Paths {
				if !slices.Contains(s.Missing, path) && !v.isIn(ctx, newer, keyOf(s, path), path) {
					made.paths = append(made.paths, path)
				}
			}
			if len(made.paths) > 0 {
				out = append(out, made)
			}
			sets[s.Set] = s.Set != ""
		}
		if len(out) == maxByHand {
			break
		}
		for _, path := range s.Paths {
			if key := keyOf(s, path); newer[key] == nil && !slices.Contains(s.Missing, path) {
				newer[key] = s
			}
		}
	}
	if len(out) == 0 { // an empty folder is a backup too
		if s := newestOf(all, func(s vault.Snapshot) bool { _, ok := configured[s.Set]; return !ok }); s != nil && len(newer) == 0 {
			out = append(out, madeByHand{s, s.Paths})
		}
	}
	return out
}

var digits = regexp.MustCompile(`[0-9]+`)

// keyOf returns what stands for a path. Files that a program writes each day under another
// date are one thing, folders of different years are not.
func keyOf(s *vault.Snapshot, path string) string {
	if s.Directories == 0 {
		return digits.ReplaceAllString(path, "\x00")
	}
	return path
}

// isIn reports whether a path is in one of the newer snapshots, which are given by their
// paths.
func (v *Vault) isIn(ctx context.Context, newer map[string]*vault.Snapshot, key, path string) bool {
	if newer[key] != nil {
		return true
	}
	for at := path; at != filepath.Dir(at); {
		at = filepath.Dir(at)
		if s := newer[at]; s != nil && v.inside.contains(ctx, v.vault, s, path) {
			return true
		}
	}
	return false
}

// insides remembers which paths are in which snapshots, although these have other ones.
type insides struct {
	mu    sync.Mutex
	known map[insideKey]bool
}

type insideKey struct {
	snapshot vault.SnapshotID
	path     string
}

// contains reports whether a path below those of a snapshot is in it: it may be excluded
// there. While friends do not give the listing it counts as contained.
func (i *insides) contains(ctx context.Context, v *vault.Vault, s *vault.Snapshot, path string) bool {
	key := insideKey{s.ID, path}
	i.mu.Lock()
	found, known := i.known[key]
	i.mu.Unlock()
	if known {
		return found
	}
	reader, err := v.NewReader(ctx)
	if err != nil {
		return true
	}
	defer reader.Close()
	_, err = snapshot.FindNode(reader, s, path)
	if err != nil && !errors.Is(err, snapshot.ErrNoPath) {
		return true
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.known == nil || len(i.known) >= maxKnownInside {
		i.known = map[insideKey]bool{}
	}
	i.known[key] = err == nil
	return err == nil
}

// recordByHand records how a backup without a set ended. What never began, and what the
// user stopped, does not count.
func (s *schedule) recordByHand(label string, err error) {
	var failure *control.Failure
	if isBusy(err) || errors.Is(err, context.Canceled) || errors.As(err, &failure) && failure.Kind == controlv1.Kind_KIND_USAGE {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.states[byHand] == nil {
		return
	}
	state := s.stateByHand()
	if _, failed := state.FailedByHand[label]; err == nil && !failed {
		return
	}
	runs := map[string]failedRun{}
	maps.Copy(runs, state.FailedByHand)
	delete(runs, label)
	if err != nil {
		if len(runs) >= maxFailedByHand {
			delete(runs, slices.MinFunc(slices.Collect(maps.Keys(runs)), func(a, b string) int { return runs[a].At.Compare(runs[b].At) }))
		}
		why := control.ValidText(err.Error())
		runs[label] = failedRun{why[:min(len(why), maxFailedBytes)], time.Now()}
	}
	state.FailedByHand = runs
	s.saveStates()
}

// failedByHand returns the backups without a set whose last run made no snapshot.
func (s *schedule) failedByHand(now time.Time) map[string]failedRun {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[string]failedRun{}
	if state := s.states[byHand]; state != nil {
		maps.Copy(out, state.FailedByHand)
	}
	maps.DeleteFunc(out, func(_ string, run failedRun) bool { return now.Sub(run.At) > keepFailed })
	return out
}

// addFailedByHand says in the states which backups without a set failed.
func (v *Vault) addFailedByHand(states []*controlv1.BackupState, now time.Time) []*controlv1.BackupState {
	failed := v.schedule.failedByHand(now)
	for _, label := range slices.Sorted(maps.Keys(failed)) {
		i := slices.IndexFunc(states, func(b *controlv1.BackupState) bool { return b.Set == label && b.Schedule == "" })
		if i < 0 {
			i = len(states)
			states = append(states, &controlv1.BackupState{Set: label, State: stateNone})
		}
		states[i].Failed = failed[label].Why
	}
	return states
}

// stateByHand returns the state of the backups without a set. The caller holds the lock.
func (s *schedule) stateByHand() *setState {
	state := s.states[byHand]
	if state == nil {
		state = &setState{FirstSeen: time.Now()}
		s.states[byHand] = state
	}
	return state
}

// isFinal reports whether the backup of a snapshot will not be repeated.
func (s *schedule) isFinal(id vault.SnapshotID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.states[byHand]
	return state != nil && slices.Contains(state.Final, id.String())
}

// MarkFinal records that backups by hand will not be repeated, so that neither their age
// nor a failed run is a problem. Each is named by one of its paths, or as status shows it.
// The next backup of the path ends that.
func (v *Vault) MarkFinal(ctx context.Context, names []string) error {
	all, err := v.vault.Snapshots(ctx)
	if err != nil {
		return v.readFailure("", err)
	}
	made, failed := v.newestByHand(ctx, all), v.schedule.failedByHand(time.Now())
	var ids []string
	for _, name := range names {
		i := slices.IndexFunc(made, func(m madeByHand) bool { return m.label() == name || slices.Contains(m.paths, name) })
		if _, known := failed[name]; i < 0 && !known {
			return control.Usage("status lists no backup by hand of "+name, "gotong status")
		}
		if i >= 0 {
			ids = append(ids, made[i].snapshot.ID.String())
		}
		delete(failed, name)
	}
	for _, m := range made { // those that still count
		if id := m.snapshot.ID; v.schedule.isFinal(id) && !slices.Contains(ids, id.String()) {
			ids = append(ids, id.String())
		}
	}
	v.schedule.mu.Lock()
	defer v.schedule.mu.Unlock()
	state := v.schedule.stateByHand()
	state.Final, state.FailedByHand = ids, failed
	v.schedule.saveStates()
	return nil
}
