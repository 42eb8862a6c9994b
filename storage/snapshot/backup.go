package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/vault"
)

// Bounds of a backup.
const (
	minReaders    = 2
	maxReaders    = 4
	aheadEntries  = 1024 // entries that the walk is ahead of the listings
	aheadFiles    = 64   // files waiting to be read
	progressEvery = 200 * time.Millisecond
)

// Backup stores the paths as one snapshot. Entries that cannot be read are
// skipped and counted. After an error there is no snapshot; what was sent is
// used by the next backup. Errors: ErrNothing, ErrPattern, those of the vault.
func Backup(ctx context.Context, v *vault.Vault, options BackupOptions) (BackupSummary, error) {
	began := time.Now()
	b, err := newBackup(v, options)
	if err != nil {
		return BackupSummary{}, err
	}
	begin := v.Begin
	if options.DryRun {
		begin = v.BeginDry
	}
	ctx, b.giveUp = context.WithCancelCause(ctx)
	defer b.giveUp(nil)
	if b.session, err = begin(ctx); err != nil {
		return BackupSummary{}, fmt.Errorf("begin backup: %w", err)
	}
	defer b.session.Abort()
	b.ctx, b.cancel = context.WithCancelCause(b.session.Context())
	defer b.cancel(nil)
	stop := b.startProgress()
	root, err := b.run()
	if err != nil {
		stop()
		return BackupSummary{}, err
	}
	result := vault.Result{Stats: b.session.Stats(), Snapshot: vault.Snapshot{
		Created: began, Host: options.Host, Paths: b.paths, Root: root, Tags: options.Tags, Set: options.Set, Missing: b.missingPaths(),
		Files: b.files.Load(), Directories: b.dirs.Load(), Bytes: b.bytes.Load(), Skipped: b.skipped.Load(),
		Unrestored: options.Unrestored, Sets: options.Sets,
	}}
	if !options.DryRun {
		result, err = b.session.Commit(result.Snapshot)
	}
	stop()
	if err != nil {
		return BackupSummary{}, fmt.Errorf("finish backup: %w", err)
	}
	return BackupSummary{
		Snapshot: result.Snapshot, Files: b.files.Load(), NewFiles: b.fresh.Load(), ChangedFiles: b.changed.Load(),
		Directories: b.dirs.Load(), Bytes: b.bytes.Load(),
		NewBytes: result.Stats.NewBytes, DuplicateBytes: b.reused.Load() + result.Stats.DuplicateBytes,
		SealedBytes: result.Stats.SealedBytes, StoredBytes: result.Stats.StoredBytes, Segments: result.Stats.Segments,
		Skipped: b.skipped.Load(), Excluded: b.excluded.Load(), Unused: b.unusedRules(), Warned: b.warned.Load(),
		Committed: result.Committed, Complete: result.Complete,
		SurvivesSites: result.SurvivesSites, Duration: time.Since(began),
	}, nil
}

// newBackup checks the options.
func newBackup(v *vault.Vault, options BackupOptions) (*backup, error) {
	b := &backup{v: v, options: options, log: options.Logger, openSource: options.openSource,
		items: make(chan *item, aheadEntries), jobs: make(chan *item, aheadFiles), devices: map[uint64]uint32{}}
	if b.log == nil {
		b.log = slog.New(slog.DiscardHandler)
	}
	if b.openSource == nil {
		b.openSource = openSource
	}
	if options.IgnoreFiles == nil {
		b.options.IgnoreFiles = []string{DefaultIgnoreFile}
	}
	for _, name := range slices.Concat(b.options.IgnoreFiles, options.ExcludeIfPresent) {
		if err := checkName(name); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrPattern, err)
		}
	}
	for _, path := range options.ExcludeFrom {
		lines, legacy, err := readPatterns(path, options.ExcludeText[path])
		if errors.Is(err, ErrPattern) {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrPattern, err)
		}
		if legacy != nil {
			b.reportWarning(path, legacy)
		}
		b.lines = append(b.lines, lines...)
	}
	if _, err := newFilter(options.Exclude, b.lines, "", nil); err != nil {
		return nil, err
	}
	b.usedRules = make([]bool, len(options.Exclude)+len(b.lines))
	if options.Stdin != nil {
		name := path.Clean("/" + cmp.Or(options.StdinName, "stdin"))
		if len(options.Paths) > 0 || name == "/" {
			return nil, fmt.Errorf("%w: standard input is a file of its own, with a name and without other paths", ErrNothing)
		}
		b.roots, b.paths = &rootTree{}, []string{name}
		b.roots.addPath(name)
		return b, nil
	}
	var err error
	paths := spellAsOnDisk(options.Paths)
	b.roots, err = newRootTree(paths)
	if err != nil {
		return nil, err
	}
	b.neverIDs = neverIDs(options.Never)
	b.paths = b.roots.summaryPaths(paths)
	return b, nil
}

// backup is one run. Three kinds of goroutines share it: one walks and emits
// items in order, several read files, one takes the items in order, waits for
// each file and writes the listings. All their queues are bounded, and none
// waits for one that comes after it.
type backup struct {
	v         *vault.Vault
	session   *vault.Session
	ctx       context.Context
	cancel    context.CancelCauseFunc
	giveUp    context.CancelCauseFunc // of the session too
	options   BackupOptions
	log       *slog.Logger
	roots     *rootTree
	paths     []string // as the snapshot has them
	lines     []string // of the files of patterns
	usedRules []bool   // of the options and those lines: something matched; the walk's while it runs
	items     chan *item
	jobs      chan *item
	devices   map[uint64]uint32 // of hard links; the walk's
	states    []*state          // of the paths; the walk's while it runs
	shared    *state            // of all paths, when there are many

	missing []string // backed up paths that held nothing; the walk's while it runs
	away    []string // mount points in them without their drive; likewise
	unread  []string // backed up files that could not be read; the assembler's

	openSource func(path string) (sourceDir, error)
	neverIDs   map[fileID]bool
	counting   bool // only counts what there is

	files, fresh, changed, dirs, bytes atomic.Uint64
	read, reused                       atomic.Uint64 // bytes: read so far, and taken over without reading
	skipped, excluded, warned          atomic.Uint64
	totalFiles, totalBytes             atomic.Uint64 // once the scan knows
	reporting                          sync.Mutex
	measuring                          sync.RWMutex // locked while files wait for measureNew
}

// item is one step of the walk.
type item struct {
	step    step
	dir     *openDir // of the entry
	name    string
	as      string // in the snapshot
	meta    meta
	key     []byte         // in the state
	state   *state         // nil when the entry is not remembered
	encode  *vaultv1.Node  // the node to encode
	node    []byte         // encoded; nil when the entry is left out
	blobs   []vault.BlobID // of the content
	earlier *stateRecord   // at the last backup; nil for a new file
	known   bool           // blobs are all blobs, so the file may be remembered
	whole   bool           // of stepLeave
	way     bool           // of stepEnter: the directory only leads to a backed up path
	ready   chan struct{}  // closed when the rest is there; nil when it is

	attributes error  // why some are missing
	root       string // the backed up path that it is; empty: it is in one
}

type step int

const (
	stepEntry  step = iota
	stepEnter       // begin the listing of the directory encode
	stepLeave       // end it; whole says that nothing was left out
	stepMount       // a mount point: remember it in the state
	stepFinish      // a backed up path is done: state may be kept
)

// run walks the roots and returns the listing of "/".
func (b *backup) run() (vault.Ref, error) {
	readers := min(max(runtime.GOMAXPROCS(0), minReaders), maxReaders)
	var wg sync.WaitGroup
	defer b.closeStates()
	defer wg.Wait()
	for range readers {
		w, err := b.session.NewWriter()
		if err != nil {
			close(b.jobs)
			return vault.Ref{}, err
		}
		wg.Go(func() { b.readFiles(w) })
	}
	wg.Go(func() {
		defer close(b.items)
		defer close(b.jobs)
		b.walkRoots()
	})
	root, err := b.writeListings()
	if err != nil {
		b.cancel(err)
	}
	for range b.items { // after an error the walk may still be ahead
	}
	if err == nil && b.files.Load()+b.dirs.Load() == 0 && b.skipped.Load() > 0 {
		err = ErrNothing
	}
	return root, err
}

// closeStates leaves the states of paths that were not walked to their end for
// the next backup.
func (b *backup) closeStates() {
	for _, st := range b.states {
		if err := st.finish(false); err != nil {
			b.log.Warn("the next backup will read files again", "err", err)
		}
	}
}

// reportSkipped reports an entry that could not be read.
func (b *backup) reportSkipped(path string, err error) {
	b.skipped.Add(1)
	b.callReporter(b.options.Skipped, path, err)
}

// reportWarning reports an entry that is not in the snapshot as it should be.
func (b *backup) reportWarning(path string, err error) {
	b.warned.Add(1)
	b.callReporter(b.options.Warned, path, err)
}

func (b *backup) callReporter(to func(string, error), path string, err error) {
	b.log.Debug("backup", "path", path, "err", err)
	if to == nil {
		return
	}
	b.reporting.Lock()
	defer b.reporting.Unlock()
	to(path, err)
}

// startProgress calls Progress regularly until stop is called. Unless the backup is
// over soon, another walk finds out how much there is, and whether that has to be measured.
func (b *backup) startProgress() (stop func()) {
	if b.options.Progress == nil && b.options.Measured == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(b.ctx)
	var wg sync.WaitGroup
	if b.options.Stdin == nil {
		wg.Go(func() {
			b.countTotals(ctx)
			b.measureNew(ctx)
		})
	}
	reported := reportEvery(b.options.Progress, func() Progress {
		stats := b.session.Stats()
		done := b.read.Load() + b.reused.Load()
		return Progress{Files: b.files.Load(), Bytes: done, SafeBytes: done - min(done, stats.NewBytes-min(stats.NewBytes, stats.SafeBytes)),
			NewBytes: stats.NewBytes, DuplicateBytes: b.reused.Load() + stats.DuplicateBytes, StoredBytes: stats.StoredBytes,
			TotalFiles: b.totalFiles.Load(), TotalBytes: b.totalBytes.Load()}
	})
	return func() {
		cancel()
		wg.Wait()
		reported()
	}
}

// measureNew finds out how much the new data takes, if that matters, and ends the backup
// if the caller says so. No file is read on for the backup meanwhile: what is sent would take
// the room, and not count as new.
func (b *backup) measureNew(ctx context.Context) {
	if b.options.Measured == nil || ctx.Err() != nil || b.totalBytes.Load() <= b.reused.Load()+b.options.MeasureAbove {
		return
	}
	b.measuring.Lock()
	defer b.measuring.Unlock()
	options := b.options
	options.DryRun, options.Measured = true, nil
	options.Progress, options.Skipped, options.Warned, options.LeftOut = nil, nil, nil, nil
	measured, err := Backup(ctx, b.v, options)
	if err != nil {
		b.log.Debug("new data is not measured", "err", err)
		return
	}
	if err := b.options.Measured(measured.SealedBytes); err != nil {
		b.giveUp(err)
	}
}

// reportEvery calls report with what now returns until stop is called, which
// calls it once more.
func reportEvery(report func(Progress), now func() Progress) (stop func()) {
	if report == nil {
		return func() {}
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(progressEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				report(now())
			case <-done:
				return
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
		report(now())
	}
}

// openDir is a source directory with those who still need it. The walk holds
// one reference, each file that waits to be read another.
type openDir struct {
	source sourceDir
	path   string
	refs   atomic.Int32
}

func newOpenDir(source sourceDir, path string) *openDir {
	d := &openDir{source: source, path: path}
	d.refs.Store(1)
	return d
}

func (d *openDir) release() {
	if d.refs.Add(-1) == 0 {
		_ = d.source.close() // only read
	}
}

func (d *openDir) join(name string) string {
	if strings.HasSuffix(d.path, string(filepath.Separator)) {
		return d.path + name
	}
	return d.path + string(filepath.Separator) + name
}

// isGone reports whether an entry went away between being listed and being read.
func isGone(err error) bool { return errors.Is(err, os.ErrNotExist) }
