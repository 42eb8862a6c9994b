package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	vaultv1 "gotong/proto/vault/v1"
)

// maxStates bounds how many paths have a state of their own.
const maxStates = 64

// place is where the walk is: a directory below one of the paths.
type place struct {
	dir       *openDir
	key       []byte // of the directory in the state
	rel       string // its path below the backed up one, with a slash behind; "" at the top
	scope     *scope
	filter    *filter
	state     *state
	device    uint64 // of the backed up path
	depth     int
	here      uint64 // device of the directory
	unmounted bool   // it was a mount point at the last backup, and is none
	single    string // the backed up path, when that is one file
}

// walkDir emits all entries of a directory. It reports whether none was left
// out, so that what the listing does not have was not there.
func (b *backup) walkDir(at place) (whole bool) {
	names, err := at.dir.source.names()
	whole = err == nil
	var absent []string
	if err != nil {
		b.reportSkipped(at.dir.path, err)
	}
	if len(names) == 0 && (at.rel == "" || at.unmounted) && !b.counting {
		b.foundNothing(at)
		if err == nil && at.state.hasBelow(at.key) {
			b.reportWarning(at.dir.path, errEmptied)
		}
		return false
	}
	slices.Sort(names)
	names, left := b.splitByTag(at.dir, names)
	for _, name := range left {
		b.leaveOut(at, name)
		whole = false
	}
	at.scope = b.readScope(at, names)
	for _, name := range names {
		if b.ctx.Err() != nil {
			return false
		}
		there, saved := b.walkEntry(at, name)
		if !there {
			absent = append(absent, name)
		}
		whole = whole && saved
	}
	return !b.skipListed(at.dir, absent) && whole
}

// errListed says that a directory has an entry that the system does not find, as
// shares do with names that they cannot translate.
var errListed = errors.New("is listed, but cannot be opened")

// skipListed reports those of the entries that were not found although their
// directory lists them still. The others went away since it was read.
func (b *backup) skipListed(dir *openDir, absent []string) (some bool) {
	if len(absent) == 0 || b.counting {
		return false
	}
	names, err := dir.source.names()
	if err != nil { // a drive that was just pulled out
		b.reportSkipped(dir.path, err)
		return true
	}
	slices.Sort(names)
	for _, name := range absent {
		if _, found := slices.BinarySearch(names, name); found {
			b.reportSkipped(dir.join(name), errListed)
			some = true
		}
	}
	return some
}

// openWithRetry opens an entry, once more when the system does not find what is there:
// it may have been replaced just now.
func openWithRetry[T any](dir *openDir, name string, open func(string) (T, error)) (T, error) {
	opened, err := open(name)
	if !isGone(err) {
		return opened, err
	}
	if _, gone := dir.source.lstat(name); gone != nil {
		return opened, err
	}
	if opened, err = open(name); isGone(err) {
		err = errListed
	}
	return opened, err
}

// errEmptied says that a backed up path may be the mount point of a drive that is
// away.
var errEmptied = errors.New("is empty, and was not at the last backup; is a drive away?")

// maxAway bounds the mount points that a snapshot names.
const maxAway = 64

// foundNothing notes that a backed up path, or a mount point in one, is empty.
func (b *backup) foundNothing(at place) {
	if at.rel == "" {
		b.missing = append(b.missing, at.dir.path)
		return
	}
	if len(b.away) < maxAway {
		b.away = append(b.away, at.dir.path)
	}
	b.emit(&item{step: stepMount, key: at.key, state: at.state})
}

// walkEntry emits one entry. It reports whether there is one, and whether it was not
// left out.
func (b *backup) walkEntry(at place, name string) (there, saved bool) {
	m, err := at.dir.source.lstat(name)
	if isGone(err) {
		return false, true
	}
	if err != nil && !at.filter.leavesOut(at.scope, at.rel+name, false) { // Windows says nothing of pagefile.sys
		b.reportSkipped(at.dir.join(name), err)
		return true, false
	}
	isDir := m.kind == vaultv1.Node_DIRECTORY
	if b.isNever(at.dir, name, m) {
		return true, false
	}
	if (at.scope != nil || !at.filter.isEmpty()) && at.filter.leavesOut(at.scope, at.rel+name, isDir) ||
		b.options.OneFileSystem && m.device != at.device && !isDir {
		b.leaveOut(at, name)
		if !b.counting {
			at.filter.markUsed(at.rel+name, isDir)
		}
		return true, false
	}
	return true, b.emitEntry(at, name, name, m)
}

// leaveOut notes an entry that is left out as asked.
func (b *backup) leaveOut(at place, name string) {
	b.excluded.Add(1)
	if b.options.LeftOut != nil && !b.counting && at.state.hasBelow(childKey(at.key, name)) {
		b.callReporter(func(path string, _ error) { b.options.LeftOut(path) }, at.dir.join(name), nil)
	}
}

// emitEntry emits an entry under the name as. It reports false when it could not.
func (b *backup) emitEntry(at place, name, as string, m meta) bool {
	var err error
	switch m.kind {
	case vaultv1.Node_FILE:
		b.emitFile(&item{dir: at.dir, name: name, as: as, meta: m, key: childKey(at.key, as), state: at.state, root: at.single})
	case vaultv1.Node_DIRECTORY:
		err = b.walkSubdirectory(at, name, m)
	case vaultv1.Node_UNKNOWN: // a socket is made by its program, not restored
	default:
		err = b.emitSpecial(at.dir, name, as, m)
	}
	if err == nil || isGone(err) {
		return true
	}
	b.reportSkipped(at.dir.join(name), err)
	return false
}

// walkSubdirectory emits a directory with all below. When it cannot be opened it is
// there, empty.
func (b *backup) walkSubdirectory(at place, name string, m meta) error {
	if at.depth++; at.depth > maxDepth {
		return fmt.Errorf("more than %d directories inside each other", maxDepth)
	}
	empty := func() {
		b.dirs.Add(1)
		b.emit(&item{step: stepEnter, encode: b.newNode(name, m)})
		b.emit(&item{step: stepLeave})
	}
	if b.options.OneFileSystem && m.device != at.device {
		b.leaveOut(at, name)
		empty()
		return nil
	}
	source, err := openWithRetry(at.dir, name, at.dir.source.openDir)
	if isGone(err) {
		return err
	}
	if err != nil {
		empty()
		return err
	}
	child := newOpenDir(source, at.dir.join(name))
	defer child.release()
	at.key = childKey(at.key, name)
	at.rel += name + "/"
	at.dir = child
	b.emitDirectory(child, name, m)
	if at.unmounted = false; m.device != at.here {
		b.emit(&item{step: stepMount, key: at.key, state: at.state})
	} else if !b.counting {
		at.unmounted = at.state.wasMount(at.key)
	}
	at.here = m.device
	b.emit(&item{step: stepLeave, whole: b.walkDir(at)})
	return nil
}

func (b *backup) emitDirectory(dir *openDir, name string, m meta) {
	b.dirs.Add(1)
	if b.counting {
		return
	}
	node := b.newNode(name, m)
	var err error
	if node.Xattrs, err = dir.source.ownXattrs(); err != nil {
		b.warnAttributes(dir.path, err)
	}
	b.emit(&item{step: stepEnter, encode: node})
}

// warnAttributes reports an entry that is in the snapshot without all of its
// extended attributes.
func (b *backup) warnAttributes(path string, err error) {
	b.reportWarning(path, fmt.Errorf("saved without some of its attributes: %w", err))
}

// emitSpecial emits links, fifos and devices.
func (b *backup) emitSpecial(dir *openDir, name, as string, m meta) (err error) {
	if b.counting {
		return nil
	}
	node := b.newNode(as, m)
	if m.kind == vaultv1.Node_SYMLINK {
		target, err := openWithRetry(dir, name, dir.source.readlink)
		if err != nil {
			return err
		}
		node.Target = []byte(target)
	}
	if node.Xattrs, err = dir.source.xattrs(name); err != nil {
		b.warnAttributes(dir.join(name), err)
	}
	it := &item{encode: node}
	if it.node, err = encodeNode(nil, node); err != nil {
		return err
	}
	b.emit(it)
	return nil
}

// newNode describes an entry, without what must be read.
func (b *backup) newNode(name string, m meta) *vaultv1.Node {
	n := &vaultv1.Node{
		Name: []byte(name), Type: m.kind, Mode: m.mode, Uid: m.uid, Gid: m.gid,
		Mtime: m.mtime, MtimeNanos: uint32(m.mtimeNanos), DeviceMajor: m.major, DeviceMinor: m.minor,
		System: thisSystem, Attributes: m.attributes,
	}
	if m.kind == vaultv1.Node_FILE && m.names > 1 {
		n.Link = &vaultv1.HardLink{Device: b.deviceNumber(m.device), Inode: m.inode, Names: m.names}
	}
	return n
}

// deviceNumber numbers devices as they come: the system's own numbers change
// from boot to boot and would make listings differ.
func (b *backup) deviceNumber(device uint64) uint32 {
	number, ok := b.devices[device]
	if !ok {
		number = uint32(len(b.devices) + 1)
		b.devices[device] = number
	}
	return number
}

// emitFile emits a regular file: as it was when it did not change, else to be read.
func (b *backup) emitFile(it *item) {
	if b.counting {
		b.files.Add(1)
		b.bytes.Add(uint64(it.meta.size))
		return
	}
	known, ok := it.state.findFile(it.key)
	if ok && known.meta.same(stateOf(it.meta)) && b.reuseKnown(it, known) {
		b.files.Add(1)
		b.bytes.Add(uint64(it.meta.size))
		b.reused.Add(uint64(it.meta.size))
		b.emit(it)
		return
	}
	if ok {
		it.earlier = &stateRecord{node: bytes.Clone(known.node), blobs: slices.Clone(known.blobs)}
	}
	it.encode = b.newNode(it.as, it.meta)
	it.ready = make(chan struct{})
	it.dir.refs.Add(1)
	if !b.emit(it) {
		it.dir.release()
		return
	}
	select {
	case b.jobs <- it:
	case <-b.ctx.Done():
		it.dir.release()
	}
}

// reuseKnown takes over what is known of an unchanged file, if its blobs are all in
// the vault still.
func (b *backup) reuseKnown(it *item, known stateRecord) bool {
	all, err := b.session.ReuseBlobs(known.blobs)
	if err != nil {
		b.log.Debug("index", "err", err)
	}
	if !all {
		return false
	}
	it.blobs, it.known = known.blobs, true
	if it.as == it.name && it.meta.names == 1 && !known.meta.lacksAttributes() {
		it.node = bytes.Clone(known.node)
		return true
	}
	// The name that was asked for, and the number of the device, are of this backup.
	node, rest, err := cutNode(known.node)
	if err != nil || node == nil || len(rest) > 0 || node.Type != vaultv1.Node_FILE {
		return false
	}
	node.Name, node.Link = []byte(it.as), b.newNode(it.as, it.meta).Link
	if known.meta.lacksAttributes() {
		if node.Xattrs, it.attributes = it.dir.source.xattrs(it.name); it.attributes != nil {
			b.warnAttributes(it.dir.join(it.name), it.attributes)
		}
	}
	it.node, err = encodeNode(nil, node)
	return err == nil
}

// emit hands an item to the listings; false when the session has ended.
func (b *backup) emit(it *item) bool {
	if b.counting {
		return true
	}
	select {
	case b.items <- it:
		return true
	case <-b.ctx.Done():
		return false
	}
}

var errNotRegular = errors.New("is no regular file any more")
