package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path"

	"google.golang.org/protobuf/proto"

	vaultv1 "gotong/proto/vault/v1"
)

// verifyAll reads what was restored again and compares it with the snapshot.
func (r *restore) verifyAll(node *vaultv1.Node) {
	at := destPlace{dir: newTopDir(r, r.top, false), included: len(r.options.Include) == 0}
	defer at.dir.endPending()
	if isDir(node) {
		r.verifyDir(at, node)
		return
	}
	r.verifyEntry(at, localize(proto.CloneOf(node), r.namesIn(node)))
}

func (r *restore) verifyDir(at destPlace, node *vaultv1.Node) {
	names := r.namesIn(node)
	err := r.tree.eachEntry(node, func(n *vaultv1.Node) error {
		r.verifyEntry(at, localize(n, names))
		return r.ctx.Err()
	})
	if err != nil {
		r.reportSkipped(at.dir.path, fmt.Errorf("verify: %w", err))
	}
}

// verifyEntry follows the choices of entry.
func (r *restore) verifyEntry(at destPlace, entry localEntry) {
	node, rel, some := entry.node, at.rel+entry.name, false
	at.included, some = r.isChosen(rel, isDir(node), at.included)
	if !some || r.leftOut(at.dir.join(node)) {
		return
	}
	switch {
	case isDir(node):
		root, err := r.openToVerify(at.dir, node)
		if err != nil { // reported when it could not be made, or closed by its mode
			if at.included && !errors.Is(err, os.ErrNotExist) {
				r.reportSkipped(at.dir.join(node), fmt.Errorf("verify: %w", err))
			}
			return
		}
		child := &destDir{r: r, root: root, path: path.Join(at.dir.path, string(node.Name)), made: true}
		r.verifyDir(destPlace{child, rel + "/", at.included, at.depth + 1}, node)
		child.close()
	case at.included && node.Type == vaultv1.Node_FILE:
		dir, node, err := r.resolveLink(at.dir, node)
		if err == nil && !r.leftOut(dir.join(node)) {
			err = r.verifyFile(dir, node)
		}
		if err != nil {
			r.reportSkipped(dir.join(node), fmt.Errorf("verify: %w", err))
		}
		if dir != at.dir {
			dir.endPending()
		}
	}
}

// openToVerify opens a directory that was restored. It is nil above the drives of Windows.
func (r *restore) openToVerify(dir *destDir, node *vaultv1.Node) (*os.Root, error) {
	if r.isAboveDrives(dir.join(node)) {
		return nil, nil
	}
	if r.followsLink(dir.join(node)) || r.isAboveDrives(dir.path) {
		return os.OpenRoot(r.localPath(dir.join(node)))
	}
	return dir.root.OpenRoot(string(node.Name))
}

func (r *restore) verifyFile(dir *destDir, node *vaultv1.Node) error {
	have, there, err := dir.lookup(string(node.Name))
	if err != nil {
		return err
	}
	if !there || have.kind != vaultv1.Node_FILE {
		return errOtherFile
	}
	if have.remote || r.options.Overwrite != OverwriteAny && !sameTime(have, node) {
		return nil // it was kept
	}
	f, err := dir.openRead(string(node.Name), have)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	dropCache(f)
	err = r.compareContent(f, node, func(_ uint64, same bool) error {
		if !same {
			return errNotWritten
		}
		return r.ctx.Err()
	})
	if err == nil && (have.size != int64(node.Size) || !holesAreEmpty(f, node)) {
		err = errNotWritten
	}
	if err == nil {
		r.verified++
		r.verifiedBytes += node.Size
	}
	return err
}

// errNotWritten says that the disk gives something else than what was written.
var errNotWritten = errors.New("what is on the disk is not what is in the snapshot")
