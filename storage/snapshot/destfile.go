package snapshot

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	vaultv1 "gotong/proto/vault/v1"
)

// destFile is a regular file that is being restored. It is written under a
// temporary name and gets its own once all of it is there.
type destFile struct {
	r         *restore
	dir       *destDir
	node      *vaultv1.Node
	group     *linkGroup // of its other names, or nil
	temporary string
	action    string
	pending   atomic.Int64

	mu  sync.Mutex
	out *os.File
	old *os.File // what had the name before
	err error
}

func newDestFile(r *restore, dir *destDir, node *vaultv1.Node, action string) *destFile {
	f := &destFile{r: r, dir: dir, node: node, temporary: dir.temporaryPath(), action: action}
	if node.Link != nil {
		f.group = dir.anchor.links[keyOf(node.Link)]
	}
	f.pending.Store(1)
	dir.pending.Add(1)
	return f
}

// open returns the file; the first call makes it.
func (f *destFile) open() (*os.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.out != nil || f.err != nil {
		return f.out, f.err
	}
	out, err := f.dir.root.OpenFile(f.temporary, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	f.out = out
	if f.node.Sparse {
		err = out.Truncate(int64(f.node.Size))
	}
	return out, err
}

// openOld returns the file that has the name; the first call opens it.
func (f *destFile) openOld() (*os.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.old == nil && f.err == nil {
		have, there, err := f.dir.lookup(string(f.node.Name))
		if err == nil && !there {
			err = errOtherFile
		}
		if err == nil {
			f.old, err = f.dir.openRead(string(f.node.Name), have)
		}
		if err != nil {
			return nil, err
		}
	}
	return f.old, f.err
}

// writeAt writes content to where it belongs in the file.
func (f *destFile) writeAt(out *os.File, content []byte, offset uint64) error {
	return eachRun(f.node, offset, uint64(len(content)), func(at, from, to uint64) error {
		if f.node.Sparse {
			return writeHoles(out, content[from:to], int64(at))
		}
		_, err := out.WriteAt(content[from:to], int64(at))
		return err
	})
}

// holeBytes is the shortest run of zeros, at a multiple of it, that becomes a
// hole again in a file that had some.
const holeBytes = 4096

var zeros [holeBytes]byte

// writeHoles writes content at an offset and leaves out blocks of zeros.
func writeHoles(out *os.File, content []byte, at int64) error {
	for len(content) > 0 {
		n := min(len(content), holeBytes-int(at%holeBytes))
		if n < holeBytes || string(content[:n]) != string(zeros[:]) {
			n += dataBlocks(content[n:])
			if _, err := out.WriteAt(content[:n], at); err != nil {
				return err
			}
		}
		content, at = content[n:], at+int64(n)
	}
	return nil
}

// dataBlocks returns how many bytes there are before a whole block of zeros.
func dataBlocks(content []byte) (n int) {
	for len(content)-n >= holeBytes && string(content[n:n+holeBytes]) != string(zeros[:]) {
		n += holeBytes
	}
	if len(content)-n < holeBytes {
		return len(content)
	}
	return n
}

// giveUp abandons the file. The first reason is kept.
func (f *destFile) giveUp(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = err
	}
}

func (f *destFile) hasFailed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err != nil
}

// endPending ends one thing that was pending. The last one finishes the file: it gets
// its metadata and its name, or goes away.
func (f *destFile) endPending() {
	if f.pending.Add(-1) > 0 {
		return
	}
	warning := f.finish()
	if f.err != nil {
		f.r.leaveOut(f.dir.join(f.node), f.err)
	} else {
		f.r.files.Add(1)
		f.r.bytes.Add(f.node.Size)
		f.r.countUnowned(f.node)
		f.r.reportAction(f.action, f.dir.join(f.node))
		if warning != nil {
			f.r.reportSkipped(f.dir.join(f.node), fmt.Errorf("metadata: %w", warning))
		}
	}
	if f.group != nil {
		f.group.finishFile(f.r, f.err)
	}
	f.dir.endPending()
}

// finish closes the file. Metadata that cannot be set is a warning: the content
// is there.
func (f *destFile) finish() (warning error) {
	if f.out == nil {
		f.giveUp(errGivenUp)
		return nil
	}
	if f.err == nil {
		handle, err := f.dir.openHandle()
		if err == nil {
			err = finishFile(f.out, handle, f.temporary, f.node)
		}
		warning = err
	}
	if f.old != nil {
		_ = f.old.Close() // only read
	}
	if f.err == nil && f.action == ActionReplaced {
		// After a crash there must be the old file or the whole new one.
		if err := f.out.Sync(); err != nil {
			f.giveUp(err)
		}
	}
	if err := f.out.Close(); err != nil {
		f.giveUp(err)
	}
	if f.err == nil {
		if err := renameOver(f.dir.root, f.temporary, string(f.node.Name)); err != nil {
			f.giveUp(err)
		}
	}
	if f.err != nil {
		if err := f.dir.root.Remove(f.temporary); err != nil {
			f.giveUp(err)
		}
	}
	return warning
}
