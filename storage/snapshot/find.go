package snapshot

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
	"gotong/storage/vault"
)

// FindOptions says what to look for.
type FindOptions struct {
	// Snapshots are ids, beginnings of ids or vault.Latest; empty: all.
	Snapshots []string
	// Patterns are lines of gitignore, relative to "/": "*.jpg" in any directory,
	// "/home/me/**/2024". An entry that one matches is found.
	Patterns []string
	// IgnoreCase takes letters in either case, as is always done on Windows and macOS.
	IgnoreCase bool
	// Changed leaves out what is in a directory that is as in a newer snapshot. Then a search
	// of all snapshots takes little longer than one of the newest.
	Changed bool
}

// maxWalked directories are remembered that were searched. Others are searched again.
const maxWalked = 200_000

// walkedDir is a directory, by its path and what is in it.
type walkedDir struct {
	path    uint64 // hashed
	listing vault.Ref
}

// walkedDirs are the directories that a search has seen. A nil map remembers none.
type walkedDirs struct {
	seed maphash.Seed
	dirs map[walkedDir]struct{}
}

// add remembers a directory and reports whether it was known.
func (w walkedDirs) add(at string, dir *vaultv1.Node) bool {
	listing, err := vault.RefOf(dir.Content)
	if w.dirs == nil || err != nil { // who reads the directory meets the error
		return false
	}
	key := walkedDir{maphash.String(w.seed, at), listing}
	_, known := w.dirs[key]
	if !known && len(w.dirs) < maxWalked {
		w.dirs[key] = struct{}{}
	}
	return known
}

// Found is an entry of a snapshot.
type Found struct {
	Snapshot vault.Snapshot
	Entry    Entry
}

// Find calls fn with each entry that matches, snapshot by snapshot, newest
// first. Errors: ErrPattern, those of the vault, that of fn.
func Find(ctx context.Context, v *vault.Vault, options FindOptions, fn func(Found) error) error {
	wanted, err := parseRules(options.Patterns, options.IgnoreCase || filename.Local.AnyCase || slices.ContainsFunc(options.Patterns, filename.IsWindows))
	if err != nil {
		return err
	}
	if len(wanted.list) == 0 {
		return fmt.Errorf("%w: there is none", ErrPattern)
	}
	snapshots, err := chosenSnapshots(ctx, v, options.Snapshots)
	if err != nil {
		return err
	}
	reader, err := v.NewReader(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	walked := walkedDirs{seed: maphash.MakeSeed()}
	if options.Changed {
		walked.dirs = map[walkedDir]struct{}{}
	}
	for _, s := range snapshots {
		root := rootNode(s.Root)
		if walked.add("/", root) {
			continue
		}
		err := walkNodes(reader, root, "/", func(at string, n *vaultv1.Node) error {
			if err := ctx.Err(); err != nil {
				return context.Cause(ctx)
			}
			if found, _ := wanted.decideEntry(at[1:], isDir(n)); found {
				if err := fn(Found{s, entryOf(at, n)}); err != nil {
					return err
				}
			}
			if isDir(n) && (!wanted.mayDecideBelow(at[1:]+"/") || walked.add(at, n)) {
				return errNotBelow
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("snapshot %s: %w", s.ID.Short(), err)
		}
	}
	return nil
}

// chosenSnapshots returns the snapshots that are meant, newest first; all when none is
// named.
func chosenSnapshots(ctx context.Context, v *vault.Vault, names []string) ([]vault.Snapshot, error) {
	var out []vault.Snapshot
	if len(names) == 0 {
		all, err := v.Snapshots(ctx)
		for i := range all {
			out = append(out, all[len(all)-1-i])
		}
		return out, err
	}
	for _, name := range names {
		s, err := v.FindSnapshot(ctx, name)
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, nil
}
