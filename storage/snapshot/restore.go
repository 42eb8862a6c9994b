package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"gotong/grid/disk"
	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage"
	"gotong/storage/filename"
	"gotong/storage/vault"
)

// Bounds of a restore.
const (
	minWriters = 2
	maxWriters = 4
	// aheadPieces are located and waiting to be written. Each may hold one
	// directory open.
	aheadPieces = 1024
)

// ErrTarget says that the target of a restore cannot be made or opened.
var ErrTarget = errors.New("target cannot be used")

// RestoreOptions says what to restore and how.
type RestoreOptions struct {
	// Path inside the snapshot: what is below that directory, or that one
	// entry, goes into the target. Empty: everything, from "/" down.
	Path string
	// Include and Exclude are lines of gitignore, relative to Path; a line that
	// begins with Path itself means what is there. With Include only what one of
	// them matches is restored, with all below and the directories on the way.
	// What Exclude matches is neither restored nor deleted.
	Include, Exclude []string
	Compare          Compare
	Overwrite        Overwrite
	// Delete removes what is in restored directories of the target and not in the
	// snapshot, and what stands in the way of entries of another type. Nothing is
	// removed from directories of which the snapshot may not have everything, nor
	// what is mounted, nor sockets.
	Delete bool
	// Never are absolute paths that are not removed with what is below, under any
	// name, such as the peer's own home.
	Never []string
	// DryRun says what would be done, and does nothing.
	DryRun bool
	// Verify reads all files again afterwards, from the disk where the system
	// allows it, and compares them with the hashes of the snapshot.
	Verify bool
	// Done, when set, is called for each entry with what was done, or would be.
	// Calls do not overlap, those of Skipped included.
	Done func(action, path string)
	// Progress, when set, is called a few times a second, and once in the end.
	Progress func(Progress)
	// Skipped, when set, is called for each entry that could not be restored.
	// The restore goes on without it.
	Skipped func(path string, err error)
	// Renamed, when set, is called for each entry that has another name in the target than
	// in the snapshot: one that this system cannot hold, or that an earlier restore changed.
	Renamed func(path, nameInSnapshot string)
	Logger  *slog.Logger // nil discards

	rules filename.Rules // of the target, for tests that imitate another system
}

// Compare says how a restore finds out whether a file of the target is already
// as it should be.
type Compare int

const (
	// CompareContent hashes what is there, piece by piece: the file is left alone
	// when all is the same, and only the pieces that differ are fetched.
	CompareContent Compare = iota
	// CompareTimes believes size and modification time, as rsync does, and
	// hashes only when they differ.
	CompareTimes
	// CompareNothing writes everything again.
	CompareNothing
)

// Overwrite says which entries of the target may be replaced when they differ.
type Overwrite int

const (
	// OverwriteAny replaces all that differ, as restic does.
	OverwriteAny Overwrite = iota
	// OverwriteOlder keeps what was modified later than in the snapshot.
	OverwriteOlder
	// OverwriteNone keeps all that is there and adds what is missing.
	OverwriteNone
)

// What a restore does to an entry of the target.
const (
	ActionNew       = "new"
	ActionReplaced  = "replaced"  // its content, or where it leads to
	ActionMetadata  = "metadata"  // only mode, owner, times or attributes
	ActionUnchanged = "unchanged" // it was as it should be
	ActionKept      = "kept"      // it differs, and RestoreOptions.Overwrite keeps it
	ActionDeleted   = "deleted"
)

// RestoreSummary says what a restore did, or after a dry run would have done.
type RestoreSummary struct {
	Snapshot      vault.Snapshot // empty after RestoreEverything, but for Paths
	Snapshots     int            // after RestoreEverything: how many it came from
	Path          string         // in the snapshot, of the directory that the target stands for
	Target        string         // where that is on this machine, for people
	InPlace       bool           // it was backed up from there
	Files         uint64         // regular files that are as in the snapshot now
	Directories   uint64
	Bytes         uint64 // of the files
	FetchedBytes  uint64 // of them, read from the vault
	Actions       map[string]uint64
	Skipped       uint64 // entries that could not be restored
	Lost          uint64 // of them, those with lost data
	Unowned       uint64 // entries whose owner or group only root could restore
	Renamed       uint64 // entries that have another name in the target
	Verified      uint64 // files that were read again and are right
	VerifiedBytes uint64
	Duration      time.Duration
}

// Restore writes a snapshot (an id, the beginning of one, or vault.Latest) into
// the directory target, which is made when it is missing; InPlace puts everything
// back to where it was. What is there already is replaced where it has the same
// name and differs, else left alone.
//
// A file is made under another name and gets its own once it is whole, so a
// crash leaves the old one or the new one. What of the old one is right is
// copied, the rest is fetched.
//
// Entries that cannot be restored are skipped and counted, also those with
// lost data (storage.ErrLost). When data cannot be had now because too few
// shards answer, or the disk is full, the restore stops: the error is storage.ErrTooFewShards or that of the disk, and what was
// finished until then stays. Other errors: ErrNoPath, ErrPattern, ErrTarget, ErrOtherSystem.
func Restore(ctx context.Context, v *vault.Vault, name, target string, options RestoreOptions) (RestoreSummary, error) {
	t, err := openTree(ctx, v, name)
	if err != nil {
		return RestoreSummary{}, err
	}
	defer t.reader.Close()
	if target == InPlace && t.snapshot.WithoutDrives {
		t = mergeParts(t.reader, []newestPart{{t.snapshot, t.snapshot.Paths}}, t.snapshot)
	}
	return restoreTree(ctx, t, target, options)
}

// RestoreEverything is Restore for the newest state of all that was ever backed up: of
// every set, and of every path that was backed up without one. Where backups overlap,
// the newest state of each path counts. What was deleted between two backups of a
// directory stays away. The error is ErrNothing if there is no snapshot.
func RestoreEverything(ctx context.Context, v *vault.Vault, target string, options RestoreOptions) (RestoreSummary, error) {
	t, err := openNewest(ctx, v)
	if err != nil {
		return RestoreSummary{}, err
	}
	defer t.reader.Close()
	summary, err := restoreTree(ctx, t, target, options)
	summary.Snapshots = len(t.newest.parts)
	return summary, err
}

func restoreTree(ctx context.Context, t *tree, target string, options RestoreOptions) (RestoreSummary, error) {
	began := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r := &restore{tree: t, reader: t.reader, ctx: ctx, cancel: cancel, options: options, log: options.Logger,
		pieces: make(chan piece, aheadPieces), anchors: map[string]*anchor{}, actions: map[string]uint64{}, left: map[string]bool{}}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	node, at, err := t.findNode(options.Path)
	if err != nil {
		return RestoreSummary{}, err
	}
	there := func(name string) bool {
		_, _, err := t.findNode(path.Join(at, name))
		return err == nil
	}
	if r.exclude, err = newFilter(options.Exclude, nil, at, there); err != nil {
		return RestoreSummary{}, err
	}
	if r.include, err = newFilter(options.Include, nil, at, there); err != nil {
		return RestoreSummary{}, err
	}
	if !isDir(node) {
		at = path.Dir(at)
	}
	if err := r.setTarget(target, at); err != nil {
		return RestoreSummary{}, err
	}
	if t.newest != nil {
		t.newest.readFrom(node)
	}
	var total atomic.Pointer[Progress]
	total.Store(&Progress{})
	if options.Path == "" && len(options.Include)+len(options.Exclude) == 0 && t.newest == nil {
		total.Store(&Progress{TotalFiles: t.snapshot.Files, TotalBytes: t.snapshot.Bytes})
	}
	stop := reportEvery(options.Progress, func() Progress {
		all := total.Load()
		return Progress{Files: r.files.Load(), Bytes: r.fetched.Load() + r.found.Load(), DuplicateBytes: r.found.Load(),
			TotalFiles: all.TotalFiles, TotalBytes: all.TotalBytes}
	})
	defer stop()
	if options.Progress != nil && total.Load().TotalFiles == 0 {
		var counting sync.WaitGroup
		counting.Go(func() {
			if all, err := r.countTotals(node); err == nil { // else the restore meets it too
				total.Store(&all)
			}
		})
		defer counting.Wait()
	}
	if err := r.run(node); err != nil {
		cancel(err)
		return RestoreSummary{}, err
	}
	return RestoreSummary{Snapshot: t.snapshot, Path: at, Target: r.target, InPlace: r.inPlace, Renamed: r.renamed,
		Files: r.files.Load(), Directories: r.dirs.Load(), Bytes: r.bytes.Load(),
		FetchedBytes: r.fetched.Load(), Actions: r.actions, Skipped: r.skipped.Load(), Lost: r.lost.Load(), Unowned: r.unowned.Load(),
		Verified: r.verified, VerifiedBytes: r.verifiedBytes, Duration: time.Since(began)}, nil
}

// restore is one run: one goroutine walks the listings, makes directories,
// compares what is there and plans pieces; several write them.
type restore struct {
	tree       *tree
	reader     *vault.Reader // of the tree
	ctx        context.Context
	cancel     context.CancelCauseFunc
	options    RestoreOptions
	log        *slog.Logger
	include    filter
	exclude    filter
	base       string // what the target is in the snapshot, clean and without the slash before it
	paths      snapshotPaths
	target     string
	inPlace    bool // the target is where it was in the snapshot
	never      map[fileID]bool
	wholePaths bool           // reports name entries by them
	rules      filename.Rules // of the target
	top        *anchor
	anchors    map[string]*anchor // outside the target, by their place; the walk's
	pieces     chan piece
	buf        []byte // the walk's

	files, dirs, bytes, skipped, lost, unowned atomic.Uint64
	fetched, found                             atomic.Uint64 // bytes: from the vault, and in the target before
	verified, verifiedBytes                    uint64

	reporting sync.Mutex
	actions   map[string]uint64
	renamed   uint64
	left      map[string]bool // what a verification passes over
}

func (r *restore) run(node *vaultv1.Node) error {
	top, made, err := r.openTarget()
	if err != nil {
		return err
	}
	r.top = r.newAnchor(top)
	defer r.closeAnchors()
	r.rules = cmp.Or(r.options.rules, filename.Local)
	if top != nil && !r.options.rules.AnyCase && !r.rules.Windows {
		r.rules.AnyCase = foldsNames(top, r.options.DryRun, r.top.notes)
	}
	r.never = neverIDs(r.options.Never)
	var wg sync.WaitGroup
	for range min(max(runtime.GOMAXPROCS(0), minWriters), maxWriters) {
		wg.Go(r.writePieces)
	}
	r.planAll(node, made, r.inPlace)
	close(r.pieces)
	wg.Wait()
	if r.ctx.Err() == nil && r.options.Verify && !r.options.DryRun {
		r.verifyAll(node)
	}
	if r.ctx.Err() != nil {
		return context.Cause(r.ctx)
	}
	return nil
}

func (r *restore) closeAnchors() {
	r.top.close()
	for _, a := range r.anchors {
		a.close()
	}
}

// openTarget opens the target, and makes it when it is missing. A dry run
// returns nil for one that is not there; it is also nil above the drives of Windows.
func (r *restore) openTarget() (root *os.Root, made bool, err error) {
	if r.isAboveDrives("") {
		return nil, false, nil
	}
	if asked := r.askedAbove(); r.inPlace && asked != "" {
		root, made, err = r.openInside(asked)
	} else {
		root, made, err = r.openOrMake(r.target)
	}
	if err != nil {
		return nil, false, fmt.Errorf("%w: %w", ErrTarget, err)
	}
	return root, made, nil
}

// openOrMake opens a directory, also through links, and makes it when it is missing.
func (r *restore) openOrMake(dir string) (root *os.Root, made bool, err error) {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		if r.options.DryRun {
			return nil, true, nil
		}
		if end, err := endOfLink(dir); err == nil { // a link to what is gone
			dir = end
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, false, err
		}
		made = true
	}
	root, err = os.OpenRoot(dir)
	return root, made, err
}

// reportSkipped reports an entry that could not be restored, or ends the restore when
// the reason will meet the others too.
func (r *restore) reportSkipped(path string, err error) {
	if r.ctx.Err() != nil {
		return
	}
	if mustStop(err) {
		r.cancel(fmt.Errorf("restore %s: %w", path, err))
		return
	}
	r.skipped.Add(1)
	if errors.Is(err, storage.ErrLost) {
		r.lost.Add(1)
	}
	r.log.Debug("not restored", "path", path, "err", err)
	if r.options.Skipped == nil {
		return
	}
	r.reporting.Lock()
	defer r.reporting.Unlock()
	r.options.Skipped(r.shownPath(path), err)
}

// leaveOut is reportSkipped for an entry that is not there afterwards, or as it was: a
// verification does not name it again.
func (r *restore) leaveOut(path string, err error) {
	r.reportSkipped(path, err)
	if r.options.Verify {
		r.reporting.Lock()
		defer r.reporting.Unlock()
		r.left[path] = true
	}
}

func (r *restore) leftOut(path string) bool {
	r.reporting.Lock()
	defer r.reporting.Unlock()
	return r.left[path]
}

// reportAction reports what was done to an entry, or would be.
func (r *restore) reportAction(action, path string) {
	r.reporting.Lock()
	defer r.reporting.Unlock()
	r.actions[action]++
	if r.options.Done != nil {
		r.options.Done(action, r.shownPath(path))
	}
}

func mustStop(err error) bool {
	return errors.Is(err, storage.ErrTooFewShards) && !errors.Is(err, storage.ErrLost) || disk.IsFull(err)
}
