package snapshot

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/vault"
)

// ErrNoPath says that the snapshot has no such path.
var ErrNoPath = errors.New("not in the snapshot")

// Entry is one line of a listing.
type Entry struct {
	Path     string // from "/", any bytes but NUL
	Type     string // file, dir, symlink, fifo, chardev, blockdev
	Mode     uint32 // permission, setuid, setgid and sticky bits
	UID, GID uint32
	Size     uint64 // of a file
	ModTime  time.Time
	Target   string           // of a symlink
	Snapshot vault.SnapshotID // of a listing: the newest that has the entry so
}

var typeNames = map[vaultv1.Node_Type]string{
	vaultv1.Node_FILE: "file", vaultv1.Node_DIRECTORY: "dir", vaultv1.Node_SYMLINK: "symlink",
	vaultv1.Node_FIFO: "fifo", vaultv1.Node_CHARACTER_DEVICE: "chardev", vaultv1.Node_BLOCK_DEVICE: "blockdev",
}

func entryOf(at string, n *vaultv1.Node) Entry {
	return Entry{Path: at, Type: typeNames[n.Type], Mode: n.Mode, UID: n.Uid, GID: n.Gid,
		Size: n.Size, ModTime: modTime(n), Target: string(n.Target)}
}

// SplitName splits SNAPSHOT[:PATH]; at is "" when no path is given.
func SplitName(text string) (name, at string) {
	name, at, _ = strings.Cut(text, ":")
	return name, at
}

// tree is an open snapshot, or the newest state of all of them.
type tree struct {
	snapshot vault.Snapshot // of all of them, only Paths
	reader   *vault.Reader
	newest   *newestTree // nil if it is one snapshot
}

// openTree opens the snapshot that name means. The caller closes the reader.
func openTree(ctx context.Context, v *vault.Vault, name string) (*tree, error) {
	snapshot, err := v.FindSnapshot(ctx, name)
	if err != nil {
		return nil, err
	}
	reader, err := v.NewReader(ctx)
	if err != nil {
		return nil, err
	}
	return &tree{snapshot: snapshot, reader: reader}, nil
}

// eachEntry is EachEntry for a directory of the tree.
func (t *tree) eachEntry(dir *vaultv1.Node, fn func(*vaultv1.Node) error) error {
	if t.newest != nil {
		return t.newest.eachEntry(dir, fn)
	}
	return EachEntry(t.reader, dir, fn)
}

// findNode returns the node at a path of any system, and the path as the tree spells it.
func (t *tree) findNode(at string) (node *vaultv1.Node, clean string, err error) {
	return findIn(&t.snapshot, t.rootNode(), at, lister(t.eachEntry).findEntry)
}

func (t *tree) rootNode() *vaultv1.Node {
	if t.newest != nil {
		return t.newest.top
	}
	return rootNode(t.snapshot.Root)
}

func rootNode(root vault.Ref) *vaultv1.Node {
	return &vaultv1.Node{Type: vaultv1.Node_DIRECTORY, Content: root.Proto()}
}

// EachEntry calls fn with each entry of a directory, by rising bytes of the names.
// The node is fn's to keep. An error of fn ends it and is returned.
func EachEntry(reader *vault.Reader, dir *vaultv1.Node, fn func(*vaultv1.Node) error) error {
	listing, err := vault.RefOf(dir.Content)
	if err != nil {
		return err
	}
	return forEachNode(reader, listing, fn)
}

// errNotBelow, from the function that walkNodes calls with a directory, passes
// over what is in it.
var errNotBelow = errors.New("not below")

// walkNodes calls fn with all that is below a directory, a directory before
// what is in it.
func walkNodes(reader *vault.Reader, dir *vaultv1.Node, at string, fn func(at string, n *vaultv1.Node) error) error {
	return walkBelow(func(dir *vaultv1.Node, fn func(*vaultv1.Node) error) error { return EachEntry(reader, dir, fn) }, dir, at, 0, fn)
}

func walkBelow(each lister, dir *vaultv1.Node, at string, depth int, fn func(at string, n *vaultv1.Node) error) error {
	if depth > maxDepth {
		return fmt.Errorf("%s: more than %d directories inside each other", at, maxDepth)
	}
	return each(dir, func(n *vaultv1.Node) error {
		below := path.Join(at, string(n.Name))
		err := fn(below, n)
		if errors.Is(err, errNotBelow) {
			return nil
		}
		if err != nil || n.Type != vaultv1.Node_DIRECTORY {
			return err
		}
		return walkBelow(each, n, below, depth+1, fn)
	})
}

// List calls fn with what is at a path of a snapshot: the entries of a
// directory, with all below when recursive, or the one entry. Names come by
// rising bytes, a directory before what is in it.
func List(ctx context.Context, v *vault.Vault, name, at string, recursive bool, fn func(Entry) error) error {
	t, err := openTree(ctx, v, name)
	if err != nil {
		return err
	}
	return t.list(at, recursive, fn)
}

// ListEverything is List for the newest state of all that was ever backed up, as
// RestoreEverything restores it.
func ListEverything(ctx context.Context, v *vault.Vault, at string, recursive bool, fn func(Entry) error) error {
	t, err := openNewest(ctx, v)
	if err != nil {
		return err
	}
	return t.list(at, recursive, fn)
}

// list is List for an open tree, which it closes.
func (t *tree) list(at string, recursive bool, fn func(Entry) error) error {
	defer t.reader.Close()
	each, from := lister(t.eachEntry), &t.snapshot
	if t.newest != nil {
		from = new(vault.Snapshot)
		each = func(dir *vaultv1.Node, fn func(*vaultv1.Node) error) error {
			return t.newest.eachEntryFrom(dir, func(n *vaultv1.Node, s vault.Snapshot) error {
				*from = s
				return fn(n)
			})
		}
	}
	send := func(at string, n *vaultv1.Node) error {
		e := entryOf(at, n)
		e.Snapshot = from.ID
		return fn(e)
	}
	node, full, err := findIn(&t.snapshot, t.rootNode(), at, each.findEntry)
	if err == nil && full != at && !isDir(node) { // the search for another spelling has passed it, so from is wrong
		node, _, err = findIn(&t.snapshot, t.rootNode(), full, each.findEntry)
	}
	if err != nil {
		return err
	}
	switch {
	case node.Type != vaultv1.Node_DIRECTORY:
		return send(full, node)
	case recursive:
		return walkBelow(each, node, full, 0, send)
	}
	return each(node, func(n *vaultv1.Node) error { return send(path.Join(full, string(n.Name)), n) })
}
