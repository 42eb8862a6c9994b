package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
	"gotong/storage/vault"
)

// newestTree is the newest state of all that was ever backed up, as one tree. A
// directory of it can have entries from several snapshots.
type newestTree struct {
	reader *vault.Reader
	parts  []newestPart // newest first
	top    *vaultv1.Node

	mu     sync.Mutex
	layers map[*vaultv1.Node][]layer // of top and begin, and of directories that were handed out and not read yet
	begin  *vaultv1.Node             // see readFrom
}

// newestPart is what one snapshot has of the newest state.
type newestPart struct {
	snapshot vault.Snapshot
	paths    []string // as the snapshot lists them
}

// layer is a directory as one snapshot has it.
type layer struct {
	node *vaultv1.Node
	part int
	way  *rootTree // nil if all of it counts, else the paths that do
	// drive has the names of the directories that lead to node in a snapshot without drives.
	drive []string
}

// openNewest opens the newest state of everything. The caller closes the reader.
func openNewest(ctx context.Context, v *vault.Vault) (*tree, error) {
	all, err := v.Snapshots(ctx)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: nothing was backed up yet", vault.ErrNoSnapshot)
	}
	parts, err := newestParts(all, func(s vault.Snapshot) ([]string, error) { return FindMissing(ctx, v, s) })
	if err != nil {
		return nil, err
	}
	reader, err := v.NewReader(ctx)
	if err != nil {
		return nil, err
	}
	var every vault.Snapshot
	for _, part := range parts {
		every.Paths = append(every.Paths, part.paths...)
	}
	return mergeParts(reader, parts, every), nil
}

// mergeParts returns the one tree that parts make, which are given newest first. It has all
// paths of Windows below their drives.
func mergeParts(reader *vault.Reader, parts []newestPart, as vault.Snapshot) *tree {
	var layers []layer
	for i, part := range parts {
		ways := map[string]*rootTree{} // by the drive that the snapshot leaves out
		for _, p := range part.paths {
			drive := ""
			if part.snapshot.WithoutDrives {
				drive, _ = filename.CutVolume(p)
			}
			ways[drive] = cmp.Or(ways[drive], &rootTree{})
			ways[drive].addPath(p)
		}
		for drive, way := range ways {
			layers = append(layers, layer{rootNode(part.snapshot.Root), i, way, strings.Split(drive, "/")[1:]}.inside())
		}
	}
	top := &vaultv1.Node{Type: vaultv1.Node_DIRECTORY}
	as.WithoutDrives = false
	return &tree{as, reader, &newestTree{reader: reader, parts: parts, top: top, layers: map[*vaultv1.Node][]layer{top: layers}}}
}

// backedUp is a path as one set, or as no set, backs it up.
type backedUp struct{ set, path string }

// given says what newer snapshots have of a path.
type given struct {
	whole bool // older snapshots are not needed
	part  bool // its drive was away, or it was not restored yet after a recovery
}

// newestParts returns which paths of which snapshots are the newest state of everything,
// newest first. Snapshots are given oldest first. findMissing returns the paths of a
// snapshot that hold nothing, for those of earlier versions, which do not say it.
func newestParts(all []vault.Snapshot, findMissing func(vault.Snapshot) ([]string, error)) ([]newestPart, error) {
	have := map[backedUp]given{}
	var sought []backedUp // of which newer snapshots have only a part
	var out []newestPart
	for _, s := range slices.Backward(all) {
		var paths []string
		for _, p := range s.Paths {
			if !have[backedUp{s.Set, p}].whole {
				paths = append(paths, p)
			}
		}
		for _, b := range sought {
			if b.set == s.Set && !have[b].whole && !slices.Contains(paths, b.path) && s.Covers(b.path) {
				paths = append(paths, b.path)
			}
		}
		if len(paths) == 0 {
			continue
		}
		if !s.ListsMissing {
			var err error
			if s.Missing, err = findMissing(s); err != nil && mustStop(err) {
				return nil, err
			}
		}
		part := newestPart{snapshot: s}
		for _, p := range paths {
			b := backedUp{s.Set, p}
			before, lacks := have[b], s.Unrestored || slices.Contains(s.Missing, p)
			if before.part && lacks {
				continue
			}
			part.paths = append(part.paths, p)
			have[b] = given{whole: !lacks, part: lacks}
			if lacks && !before.part {
				sought = append(sought, b)
			}
		}
		if len(part.paths) == 0 {
			continue
		}
		out = append(out, part)
		for _, p := range s.Missing { // mount points inside of what was backed up
			if b := (backedUp{s.Set, p}); !slices.Contains(s.Paths, p) && have[b] == (given{}) {
				have[b] = given{part: true}
				sought = append(sought, b)
			}
		}
	}
	return out, nil
}

// entries returns the listing of the layer.
func (l layer) entries(reader *vault.Reader) iter.Seq2[*vaultv1.Node, error] {
	if len(l.drive) == 0 {
		return listingOf(reader, l.node)
	}
	return func(yield func(*vaultv1.Node, error) bool) {
		yield(&vaultv1.Node{Name: []byte(l.drive[0]), Type: vaultv1.Node_DIRECTORY, Mode: 0o755, Content: l.node.Content, System: vaultv1.Node_WINDOWS}, nil)
	}
}

// inside returns the layer without its paths if all of it counts.
func (l layer) inside() layer {
	if l.way != nil && l.way.backUp {
		l.way = nil
	}
	return l
}

// below returns the layer of an entry, or false if the entry does not count.
func (l layer) below(n *vaultv1.Node) (layer, bool) {
	if l.way == nil {
		return layer{node: n, part: l.part}, true
	}
	i, found := slices.BinarySearchFunc(l.way.children, string(n.Name), func(c *rootTree, name string) int { return strings.Compare(c.name, name) })
	if !found {
		return layer{}, false
	}
	return layer{n, l.part, l.way.children[i], l.drive[min(1, len(l.drive)):]}.inside(), true
}

// readFrom lets a directory that was handed out be read as often as top: a restore of it
// counts what is in it, restores that, and may verify it.
func (t *newestTree) readFrom(dir *vaultv1.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.begin = dir
}

// eachEntry is EachEntry for a directory of the tree: top, or one that an earlier call
// handed out. Such a directory can be read once, but for that of readFrom. If a listing of it is lost, it has what the
// others have, and the error comes after the entries.
func (t *newestTree) eachEntry(dir *vaultv1.Node, fn func(*vaultv1.Node) error) error {
	return t.eachEntryFrom(dir, func(n *vaultv1.Node, _ vault.Snapshot) error { return fn(n) })
}

// eachEntryFrom is like eachEntry, and names the newest snapshot that has the entry.
func (t *newestTree) eachEntryFrom(dir *vaultv1.Node, fn func(*vaultv1.Node, vault.Snapshot) error) error {
	t.mu.Lock()
	layers := t.layers[dir]
	if dir != t.top && dir != t.begin {
		delete(t.layers, dir)
	}
	t.mu.Unlock()
	heads := make([]*vaultv1.Node, len(layers))
	next := make([]func() error, len(layers))
	all := -1 // the newest layer with a complete listing: what only older ones have was deleted
	var lost error
	for i, l := range layers {
		pull, stop := iter.Pull2(l.entries(t.reader))
		defer stop()
		next[i] = func() (err error) {
			if heads[i], err, _ = pull(); err != nil && !mustStop(err) {
				lost, err = errors.Join(lost, err), nil
			}
			return err
		}
		before := lost
		if err := next[i](); err != nil {
			return err
		}
		if all < 0 && lost == before && t.hasAll(l) {
			all = i
		}
	}
	for {
		var name []byte
		for _, head := range heads {
			if head != nil && (name == nil || bytes.Compare(head.Name, name) < 0) {
				name = head.Name
			}
		}
		if name == nil {
			return lost
		}
		var same []layer
		for i, head := range heads {
			if head == nil || !bytes.Equal(head.Name, name) {
				continue
			}
			if l, counts := layers[i].below(head); counts && (len(same) > 0 || all < 0 || i <= all) {
				same = append(same, l)
			}
			if err := next[i](); err != nil {
				return err
			}
		}
		if len(same) == 0 {
			continue
		}
		if err := fn(t.newestOf(same), t.parts[same[0].part].snapshot); err != nil {
			return err
		}
	}
}

// newestOf returns the node for an entry that several snapshots have, newest first.
func (t *newestTree) newestOf(same []layer) *vaultv1.Node {
	if first := same[0]; !isDir(first.node) {
		if link := first.node.Link; link != nil { // their numbers are those of one snapshot
			link.Device = link.Device*uint32(len(t.parts)) + uint32(first.part)
		}
		return first.node
	}
	var layers []layer
	for _, l := range same {
		if !isDir(l.node) { // what was there before was replaced
			break
		}
		known := func(newer layer) bool {
			return newer.way == nil && proto.Equal(newer.node.Content, l.node.Content) && (t.hasAll(newer) || !t.hasAll(l))
		}
		if !slices.ContainsFunc(layers, known) {
			layers = append(layers, l)
		}
	}
	node := layers[0].node
	if i := slices.IndexFunc(layers, func(l layer) bool { return l.way == nil }); i >= 0 { // it was backed up itself
		node = layers[i].node
		node.Whole = t.hasAll(layers[i])
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.layers[node] = layers
	return node
}

// hasAll reports whether a snapshot has all that was in a directory.
func (t *newestTree) hasAll(l layer) bool {
	return l.way == nil && l.node.Whole && !t.parts[l.part].snapshot.Unrestored
}
