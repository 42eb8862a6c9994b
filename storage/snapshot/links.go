package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"sync"

	vaultv1 "gotong/proto/vault/v1"
)

// linkKey names the file that several names are.
type linkKey struct {
	device uint32
	inode  uint64
}

func keyOf(l *vaultv1.HardLink) linkKey { return linkKey{l.Device, l.Inode} }

// linkGroup is a file with several names. The first name in the order of the
// snapshot is written; the others are linked to it once it is there. Groups
// whose names were all met are forgotten, so memory is that of the files with
// names still to come.
type linkGroup struct {
	path string // of the first name, below the anchor
	left uint64 // names to come; the walk's

	mu      sync.Mutex
	over    bool
	err     error
	waiting []linkName
}

type linkName struct {
	dir   *destDir
	node  *vaultv1.Node
	there bool // something has the name
}

// linkFurtherName restores a further name of a file. It reports false when the file has to
// be written, which makes its group when it has more names. there tells whether
// something has the name.
func (r *restore) linkFurtherName(dir *destDir, node *vaultv1.Node, there bool) bool {
	if node.Link == nil {
		return false
	}
	key := keyOf(node.Link)
	group := dir.anchor.links[key]
	if group == nil {
		dir.anchor.links[key] = &linkGroup{path: path.Join(dir.below, string(node.Name)), left: node.Link.Names - 1}
		return false
	}
	if group.left--; group.left == 0 {
		delete(dir.anchor.links, key)
	}
	dir.pending.Add(1)
	group.addName(r, linkName{dir, node, there})
	return true
}

// addName links a name now, or when the file is there.
func (g *linkGroup) addName(r *restore, name linkName) {
	g.mu.Lock()
	if !g.over {
		g.waiting = append(g.waiting, name)
		g.mu.Unlock()
		return
	}
	g.mu.Unlock()
	g.makeLink(r, name)
}

// finishFile tells the group how its file ended.
func (g *linkGroup) finishFile(r *restore, err error) {
	g.mu.Lock()
	g.over, g.err = true, err
	waiting := g.waiting
	g.waiting = nil
	g.mu.Unlock()
	for _, name := range waiting {
		g.makeLink(r, name)
	}
}

func (g *linkGroup) makeLink(r *restore, name linkName) {
	defer name.dir.endPending()
	at := name.dir.join(name.node)
	err := g.err
	action := ActionNew
	if name.there {
		action = ActionReplaced
	}
	switch {
	case err != nil:
	case name.there && isLinked(g.path, name.dir, string(name.node.Name)):
		action = ActionUnchanged
	case !r.options.DryRun:
		err = replaceLink(g.path, name.dir, string(name.node.Name))
	}
	if err != nil {
		r.leaveOut(at, fmt.Errorf("hard link to %s: %w", g.path, err))
		return
	}
	r.files.Add(1)
	r.bytes.Add(name.node.Size)
	r.reportAction(action, at)
}

// isLinked reports whether a name is the file already.
func isLinked(file string, dir *destDir, name string) bool {
	a, err := dir.anchor.root.Lstat(file)
	if err != nil {
		return false
	}
	b, err := dir.root.Lstat(name)
	return err == nil && os.SameFile(a, b)
}

// replaceLink links a name to a file that was restored before. What is there
// already is replaced, unless it is a directory.
func replaceLink(file string, dir *destDir, name string) error {
	root := dir.anchor.root
	err := root.Link(file, path.Join(dir.below, name))
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	temporary := dir.temporaryPath()
	if err := root.Link(file, path.Join(dir.below, temporary)); err != nil {
		return err
	}
	// When both names are the same file already, a rename does nothing and
	// leaves the temporary one.
	err = renameOver(dir.root, temporary, name)
	if rest := dir.root.Remove(temporary); rest != nil && !errors.Is(rest, fs.ErrNotExist) {
		err = errors.Join(err, rest)
	}
	return err
}
