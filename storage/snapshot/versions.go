package snapshot

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/vault"
)

// Versions calls fn with each state in which the snapshots have a path, newest first, and
// with the newest snapshot that has it so. A file is in another state when its content,
// size or time changed. The error is ErrNoPath if no snapshot has the path.
func Versions(ctx context.Context, v *vault.Vault, at string, fn func(Found) error) error {
	snapshots, err := chosenSnapshots(ctx, v, nil)
	if err != nil {
		return err
	}
	reader, err := v.NewReader(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	look := newLookup(reader)
	var last *vaultv1.Node
	found := false
	for _, s := range snapshots {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		node, clean, err := findIn(&s, rootNode(s.Root), at, look.findEntry)
		if err != nil && !errors.Is(err, ErrNoPath) {
			return fmt.Errorf("snapshot %s: %w", s.ID.Short(), err)
		}
		if node != nil && !sameState(node, last) {
			found = true
			if err := fn(Found{s, entryOf(clean, node)}); err != nil {
				return err
			}
		}
		last = node
	}
	if !found {
		return fmt.Errorf("%w: %q", ErrNoPath, at)
	}
	return nil
}

// sameState reports whether an entry is as it was. A nil node is one that was missing.
func sameState(a, b *vaultv1.Node) bool {
	return b != nil && a.Type == b.Type && a.Size == b.Size && a.Mtime == b.Mtime && a.MtimeNanos == b.MtimeNanos &&
		string(a.Target) == string(b.Target) && proto.Equal(a.Content, b.Content)
}

// lookup finds a path in many trees. A directory that several of them share is read once.
type lookup struct {
	each  lister
	found map[lookupStep]*vaultv1.Node // nil: the directory has no such entry
}

// lookupStep is a name in a listing.
type lookupStep struct {
	listing vault.Ref
	name    string
}

func newLookup(reader *vault.Reader) *lookup {
	return &lookup{func(dir *vaultv1.Node, fn func(*vaultv1.Node) error) error { return EachEntry(reader, dir, fn) }, map[lookupStep]*vaultv1.Node{}}
}

// findEntry is a finder.
func (l *lookup) findEntry(dir *vaultv1.Node, name string, anyCase bool) (*vaultv1.Node, error) {
	listing, err := vault.RefOf(dir.Content)
	if err != nil {
		return nil, err
	}
	step := lookupStep{listing, name}
	node, known := l.found[step]
	if !known {
		if node, err = l.each.findEntry(dir, name, anyCase); err == nil {
			l.found[step] = node
		}
	}
	return node, err
}
