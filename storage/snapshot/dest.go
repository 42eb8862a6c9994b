package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
)

// destDir is a directory that is being restored. It is made when something in
// it is wanted. Its metadata is set when nothing in it is pending: writing into
// it would change its times, and its mode may forbid it.
type destDir struct {
	r       *restore
	parent  *destDir
	node    *vaultv1.Node // nil if metadata is left alone
	root    *os.Root      // once it is made; nil in a dry run of what is not there
	path    string        // below the target, with slashes; "" is the target
	anchor  *anchor       // once it is made
	below   string        // its path below the anchor
	pending atomic.Int64

	// The walk's alone.
	made   bool // or found not to be makeable: err
	err    error
	fresh  bool   // was not there before
	action string // what was done to it
	wanted bool   // not only on the way to what is
	asIs   bool   // keeps the metadata that it has

	noted      sync.Once // that something temporary is made in it
	handleOnce sync.Once
	handle     *os.File
	handleErr  error
}

func newTopDir(r *restore, a *anchor, fresh bool) *destDir {
	d := &destDir{r: r, root: a.root, anchor: a, made: true, fresh: fresh}
	d.pending.Store(1)
	return d
}

// newChild returns a directory in d that is not made yet. One that is not wanted
// itself keeps its metadata if it is there.
func (d *destDir) newChild(node *vaultv1.Node, wanted bool) *destDir {
	c := &destDir{r: d.r, parent: d, node: node, path: d.join(node), wanted: wanted, action: ActionNew}
	c.pending.Store(1)
	d.pending.Add(1)
	return c
}

// open makes the directory, and those above, or takes what is there.
func (d *destDir) open() error {
	if !d.made {
		d.made = true
		if d.err = d.parent.open(); d.err == nil {
			d.err = d.makeOrOpen()
		}
	}
	return d.err
}

func (d *destDir) makeOrOpen() error {
	if d.r.isAboveDrives(d.parent.path) {
		return d.openDrive()
	}
	name := string(d.node.Name)
	have, there, err := d.parent.lookup(name)
	if err != nil {
		return err
	}
	d.anchor, d.below = d.parent.anchor, path.Join(d.parent.below, name)
	if there && have.kind == vaultv1.Node_SYMLINK && d.r.followsLink(d.path) {
		if have, err = d.openLinked(); err == nil && !d.fresh {
			err = d.compareMetadata(have)
		}
		return err
	}
	if there && have.kind != vaultv1.Node_DIRECTORY {
		if !d.r.options.Delete || d.isWay() {
			return errors.New("something else has this name in the target")
		}
		if err := d.r.removeEntry(d.parent, name, d.path); err != nil {
			return err
		}
		there = false
	}
	d.fresh = !there
	if !there {
		if d.r.options.DryRun {
			return nil
		}
		if err := d.parent.root.Mkdir(name, 0o700); err != nil {
			return err
		}
	} else if have.mode&0o700 != 0o700 && !d.r.options.DryRun {
		_ = d.parent.root.Chmod(name, os.FileMode(have.mode&0o777|0o700)) // an earlier restore closed it; what follows tells whether this worked
	}
	if d.root, err = d.parent.root.OpenRoot(name); err != nil || !there {
		return err
	}
	return d.compareMetadata(have)
}

// isWay reports whether the directory is only on the way to what was backed up.
func (d *destDir) isWay() bool { return d.r.paths.leading[d.r.inSnapshot(d.path)] }

// compareMetadata finds out what is to be done to the metadata of a directory that was
// there.
func (d *destDir) compareMetadata(have meta) error {
	f, err := d.openHandle()
	if err != nil {
		return err
	}
	switch {
	case !d.wanted || d.isWay():
		d.action, d.asIs = ActionUnchanged, true
	case d.r.keepsExisting(have, d.node): // only files and links are told as kept
		d.action, d.asIs = ActionUnchanged, true
	case metadataFits(f, have, d.node):
		d.action = ActionUnchanged
	default:
		d.action = ActionMetadata
	}
	return nil
}

func (d *destDir) join(node *vaultv1.Node) string { return path.Join(d.path, string(node.Name)) }

// lookup tells what has a name in the directory.
func (d *destDir) lookup(name string) (m meta, there bool, err error) {
	if d.fresh || d.root == nil {
		return meta{}, false, nil
	}
	f, err := d.openHandle()
	if err != nil {
		return meta{}, false, err
	}
	m, err = lstatIn(f, name)
	if errors.Is(err, fs.ErrNotExist) {
		return meta{}, false, nil
	}
	return m, err == nil, err
}

// openHandle returns the directory itself, open, for calls on descriptors.
func (d *destDir) openHandle() (*os.File, error) {
	d.handleOnce.Do(func() { d.handle, d.handleErr = d.root.Open(".") })
	return d.handle, d.handleErr
}

// endPending ends one thing that was pending in the directory. The last one sets its
// metadata and closes it.
func (d *destDir) endPending() {
	if d.pending.Add(-1) > 0 {
		return
	}
	if d.node != nil && d.made && d.err == nil {
		if !d.r.options.DryRun && !d.asIs {
			if err := d.finishMetadata(); err != nil {
				d.r.reportSkipped(d.path, fmt.Errorf("metadata: %w", err))
			}
			d.r.countUnowned(d.node)
		}
		d.r.dirs.Add(1)
		if d.parent != nil {
			d.r.reportAction(d.action, d.path)
		}
	}
	if d.parent != nil {
		d.close()
		d.parent.endPending()
	} else if d.handle != nil {
		_ = d.handle.Close() // only read
	}
}

// finishMetadata sets the metadata, unless it is right still.
func (d *destDir) finishMetadata() error {
	f, err := d.openHandle()
	if err != nil {
		return err
	}
	if d.action == ActionUnchanged {
		if have, err := lstatIn(f, "."); err == nil && metadataFits(f, have, d.node) {
			return nil
		}
	}
	return finishDir(f, d.node)
}

// close closes the directory.
func (d *destDir) close() {
	if d.handle != nil {
		_ = d.handle.Close() // only read
	}
	if d.root != nil {
		_ = d.root.Close()
	}
}

// countUnowned counts an entry if its owner could not be restored.
func (r *restore) countUnowned(node *vaultv1.Node) {
	if !canOwn(node) {
		r.unowned.Add(1)
	}
}

// errMade says that an entry is there, without all its metadata.
var errMade = errors.New("metadata")

// makeSpecial makes a link, fifo or device. What is there already is replaced,
// unless it is a directory.
func (d *destDir) makeSpecial(node *vaultv1.Node) error {
	temporary := d.temporaryPath()
	handle, err := d.openHandle()
	if err != nil {
		return err
	}
	if node.Type == vaultv1.Node_SYMLINK {
		err = makeLink(handle, d.root, temporary, node)
	} else {
		err = makeNode(handle, temporary, node)
	}
	if err != nil {
		return err
	}
	err = finishSpecial(handle, temporary, node)
	if renamed := renameOver(d.root, temporary, string(node.Name)); renamed != nil {
		return errors.Join(renamed, d.root.Remove(temporary))
	}
	d.r.countUnowned(node)
	if err != nil {
		return fmt.Errorf("%w: %w", errMade, err)
	}
	return nil
}

// temporaryPath returns where an entry of the directory is made before it gets its
// name.
func (d *destDir) temporaryPath() string {
	d.noted.Do(func() { d.anchor.notes.noteDir(d.below) })
	return d.anchor.notes.temporaryName()
}

// foldsNames reports whether a directory takes names that differ in case for
// the same. It asks for what is there by another name, and writes only where
// there is nothing.
func foldsNames(dir *os.Root, dryRun bool, notes *restoreNotes) bool {
	f, err := dir.Open(".")
	if err != nil {
		return filename.Local.AnyCase
	}
	names, _ := f.Readdirnames(namesToTry) // none will do
	_ = f.Close()                          // only read
	for _, name := range names {
		other := otherCase(name)
		if other == name || slices.Contains(names, other) {
			continue
		}
		a, err := dir.Lstat(name)
		if err != nil {
			continue
		}
		b, err := dir.Lstat(other)
		return err == nil && os.SameFile(a, b)
	}
	if dryRun {
		return filename.Local.AnyCase
	}
	notes.noteDir("")
	name := notes.temporaryName()
	if f, err = dir.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600); err != nil {
		return filename.Local.AnyCase
	}
	_ = f.Close() // empty
	_, err = dir.Lstat(otherCase(name))
	_ = dir.Remove(name) // what stands in the way is met again
	return err == nil
}

// namesToTry bounds the names that foldsNames looks at.
const namesToTry = 64

// otherCase returns a name with the case of its ASCII letters changed.
func otherCase(name string) string {
	return strings.Map(func(c rune) rune {
		if 'a' <= c|0x20 && c|0x20 <= 'z' {
			return c ^ 0x20
		}
		return c
	}, name)
}
