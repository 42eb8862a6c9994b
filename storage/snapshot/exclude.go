package snapshot

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
)

// A directory with a file of this name, that begins so, is a cache:
// https://bford.info/cachedir/
const (
	cacheTag       = "CACHEDIR.TAG"
	cacheSignature = "Signature: 8a477f597d28d172789f06886806bc55"
)

// splitByTag returns the names of a directory that are backed up, and those that are
// left out because a tag in it says so.
func (b *backup) splitByTag(dir *openDir, names []string) (kept, left []string) {
	for _, tag := range b.options.ExcludeIfPresent {
		if i, found := slices.BinarySearch(names, tag); found {
			return []string{tag}, slices.Delete(names, i, i+1)
		}
	}
	i, found := slices.BinarySearch(names, cacheTag)
	if !b.options.ExcludeCaches || !found {
		return names, nil
	}
	begin, err := readSmall(dir, cacheTag, int64(len(cacheSignature)))
	if err != nil || string(begin) != cacheSignature {
		return names, nil
	}
	return []string{cacheTag}, slices.Delete(names, i, i+1)
}

// readSmall returns the beginning of a regular file.
func readSmall(dir *openDir, name string, limit int64) ([]byte, error) {
	f, err := dir.source.openFile(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.close() }() // only read
	m, err := f.stat()
	if err != nil {
		return nil, err
	}
	if m.kind != vaultv1.Node_FILE {
		return nil, errNotRegular
	}
	return io.ReadAll(io.LimitReader(f, limit))
}

// readScope adds the ignore files of a directory to those above. One that
// cannot be used leaves nothing out.
func (b *backup) readScope(at place, names []string) *scope {
	for _, name := range b.options.IgnoreFiles {
		if _, found := slices.BinarySearch(names, name); !found {
			continue
		}
		text, err := readSmall(at.dir, name, maxIgnoreFileBytes+1)
		var lines rules
		if err == nil {
			lines, err = parseRuleFile(text, filename.Local.AnyCase)
		}
		if legacy := legacyLine(text); err == nil && legacy != nil && !b.counting {
			b.reportWarning(at.dir.join(name), legacy)
		}
		switch {
		case err == nil:
			at.scope = &scope{above: at.scope, base: len(at.rel), rules: lines}
		case !isGone(err) && !errors.Is(err, errNotRegular) && !b.counting:
			b.reportWarning(at.dir.join(name), err)
		}
	}
	return at.scope
}

// scanAfter is when a backup that still runs is worth a second walk that finds
// out how much there is.
const scanAfter = time.Second

// countTotals counts what there is to back up.
func (b *backup) countTotals(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-time.After(scanAfter):
	}
	options := b.options
	options.Skipped, options.Warned, options.Progress = nil, nil, nil
	counter := &backup{v: b.v, ctx: ctx, options: options, log: b.log, roots: b.roots, lines: b.lines, openSource: b.openSource,
		devices: map[uint64]uint32{}, neverIDs: b.neverIDs, counting: true}
	counter.walkRoots()
	if ctx.Err() == nil {
		b.totalBytes.Store(counter.bytes.Load())
		b.totalFiles.Store(counter.files.Load())
	}
}
