package snapshot

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
)

// walkRoots emits the whole tree. It ends early when the session does.
func (b *backup) walkRoots() {
	if b.options.Stdin != nil {
		b.walkStdin(b.roots)
		return
	}
	if b.roots.countPaths() > maxStates {
		for path := b.roots; ; path = path.children[0] {
			if path.backUp || len(path.children) > 1 {
				b.shared = b.beginState("shared by many below " + path.path)
				defer b.emit(&item{step: stepFinish, state: b.shared})
				break
			}
		}
	}
	if b.roots.backUp {
		b.walkRoot(b.roots, nil)
		return
	}
	b.walkTo(b.roots, nil)
}

func (b *backup) beginState(path string) *state {
	if b.counting {
		return nil
	}
	st := beginState(b.v.StateDir(), path, b.options.DryRun)
	b.states = append(b.states, st)
	return st
}

// walkTo emits the directories that lead to the roots, with nothing else in
// them. Those that lead to nothing are not in the snapshot. key is that of t.
func (b *backup) walkTo(t *rootTree, key []byte) {
	for _, child := range t.children {
		if b.ctx.Err() != nil {
			return
		}
		if child.backUp {
			b.walkRoot(child, key)
			continue
		}
		node := &vaultv1.Node{Name: []byte(child.name), Type: vaultv1.Node_DIRECTORY, Mode: 0o755, System: thisSystem}
		if dir, err := b.openSource(child.path); err == nil {
			if m, err := dir.lstat("."); err == nil {
				node = b.newNode(child.name, asFolder(child.path, m))
			}
			node.Xattrs, _ = dir.ownXattrs() // of a directory that was not asked for
			_ = dir.close()
		}
		b.emit(&item{step: stepEnter, encode: node, way: true})
		b.walkTo(child, childKey(key, child.name))
		b.emit(&item{step: stepLeave})
	}
}

// asFolder describes the top of a drive without its attributes: Windows marks it as hidden,
// which would hide the folder that stands for it after a restore.
func asFolder(path string, m meta) meta {
	if filepath.Dir(path) == path {
		m.attributes = 0
	}
	return m
}

func childKey(key []byte, name string) []byte {
	out := make([]byte, 0, len(key)+len(name)+1)
	return append(append(append(out, key...), name...), 0)
}

// walkRoot emits one of the paths to back up; key is that of where it is.
func (b *backup) walkRoot(t *rootTree, key []byte) {
	at := place{key: childKey(key, t.name), state: b.shared}
	if b.shared == nil {
		at.key, at.state = nil, b.beginState(t.path)
	}
	err := b.walkPath(t, at)
	if err != nil {
		b.missing = append(b.missing, t.path)
		b.reportSkipped(t.path, err)
	}
	if b.shared == nil && err == nil { // else what is known of it holds when it is back
		b.emit(&item{step: stepFinish, state: at.state})
	}
}

// walkPath emits what is at a path, or says why not.
func (b *backup) walkPath(t *rootTree, at place) error {
	info, err := os.Stat(t.path)
	if err == nil {
		err = b.neverWanted(t.path)
	}
	if err != nil {
		return err
	}
	filter, err := newFilter(b.options.Exclude, b.lines, t.path, thereIn(t.path))
	if err != nil {
		return err
	}
	filter.used = b.usedRules
	at.filter = &filter
	if !info.IsDir() {
		return b.walkSingle(t, at)
	}
	source, err := b.openSource(t.path)
	if err != nil {
		return err
	}
	m, err := source.lstat(".")
	if err != nil {
		_ = source.close()
		return err
	}
	at.device, at.here, at.dir = m.device, m.device, newOpenDir(source, t.path)
	defer at.dir.release()
	if t.name == "" { // "/" itself: its listing is the snapshot's
		b.dirs.Add(1)
		b.walkDir(at)
		return nil
	}
	b.emitDirectory(at.dir, t.name, asFolder(t.path, m))
	b.emit(&item{step: stepLeave, whole: b.walkDir(at)})
	return nil
}

// errNever says why a path that was asked for is not backed up.
var errNever = errors.New("is left out of every backup")

// neverWanted returns an error when a path that was asked for is one of those to
// leave out, or in one, by whatever name.
func (b *backup) neverWanted(path string) error {
	real, err := realPath(path)
	if err != nil {
		return err
	}
	for _, out := range b.options.Never {
		if left, err := realPath(out); err == nil {
			out = left
		}
		if filename.IsWithin(real, out) {
			return errNever
		}
	}
	return nil
}

// fileID tells an entry by whatever name it is met.
type fileID struct{ device, inode uint64 }

// neverIDs returns what is known of the paths that are left out.
func neverIDs(paths []string) map[fileID]bool {
	ids := map[fileID]bool{}
	for _, path := range paths {
		dir, err := openSource(path)
		if err != nil {
			continue
		}
		if m, err := dir.lstat("."); err == nil && m.inode != 0 {
			ids[fileID{m.device, m.inode}] = true
		}
		_ = dir.close()
	}
	return ids
}

// isNever reports whether an entry is one of those to leave out.
func (b *backup) isNever(dir *openDir, name string, m meta) bool {
	if len(b.neverIDs) > 0 && m.kind == vaultv1.Node_DIRECTORY && b.neverIDs[fileID{m.device, m.inode}] {
		return true
	}
	for _, out := range b.options.Never {
		if strings.HasSuffix(out, name) && out == dir.join(name) {
			return true
		}
	}
	return false
}

// walkSingle emits a root that is no directory. A link was followed: the entry
// has the name that was asked for and the content that it leads to.
func (b *backup) walkSingle(t *rootTree, at place) error {
	real, err := realPath(t.path)
	if err != nil {
		return err
	}
	source, err := b.openSource(filepath.Dir(real))
	if err != nil {
		return err
	}
	at.dir = newOpenDir(source, filepath.Dir(real))
	defer at.dir.release()
	m, err := source.lstat(filepath.Base(real))
	if err != nil {
		return err
	}
	at.device, at.single = m.device, t.path
	at.key = bytes.TrimSuffix(at.key, []byte(t.name+"\x00"))
	b.emitEntry(at, filepath.Base(real), t.name, m)
	return nil
}
