package snapshot

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
)

// InPlace as the target of a restore puts everything back to where it was. Reports then
// name entries by their whole paths.
const InPlace = ""

// allDrives is the target of a restore in place on Windows that is not bound to one drive.
const allDrives = "This PC"

// ErrOtherSystem says that the path of an entry means nothing on this system.
var ErrOtherSystem = errors.New("was backed up under a path that this system does not have")

// setTarget decides where the directory at a path of the snapshot is restored.
func (r *restore) setTarget(target, at string) error {
	r.base, r.paths = at[1:], snapshotPathsOf(&r.tree.snapshot)
	if target != InPlace {
		r.target = filepath.Clean(target)
		r.inPlace = filename.Same(r.target, at) && r.checkPlace(at) == nil && filepath.IsAbs(target)
		return nil
	}
	r.target, r.inPlace, r.wholePaths = at, true, true
	if thisSystem == vaultv1.Node_WINDOWS {
		var onDrive bool
		if r.target, onDrive = filename.OnWindows(at); !onDrive {
			r.target = allDrives
		}
	}
	if at == "/" && slices.ContainsFunc(r.tree.snapshot.Paths, func(p string) bool { return r.checkPlace(filename.InTree(p)) == nil }) {
		return nil // the other paths are named when they are met
	}
	return r.checkPlace(at)
}

// checkPlace returns ErrOtherSystem unless a path of the snapshot is one of this system.
func (r *restore) checkPlace(at string) error {
	top, _, _ := strings.Cut(at[1:], "/")
	if r.paths.ofWindows[top] != (thisSystem == vaultv1.Node_WINDOWS) {
		return ErrOtherSystem
	}
	return nil
}

// localPath returns where a path below the target is on this machine. It is empty for what
// is above the drives and shares of Windows.
func (r *restore) localPath(below string) string {
	if r.target != allDrives {
		return filepath.Join(r.target, filepath.FromSlash(below))
	}
	if local, onDrive := filename.OnWindows(r.inSnapshot(below)); onDrive {
		return local
	}
	return ""
}

// isAboveDrives reports whether a path below the target exists in the snapshot only.
func (r *restore) isAboveDrives(below string) bool {
	return r.target == allDrives && r.localPath(below) == ""
}

// shownPath returns how reports name a path below the target.
func (r *restore) shownPath(below string) string {
	if !r.wholePaths {
		return below
	}
	return cmp.Or(r.localPath(below), r.inSnapshot(below))
}

// openDrive opens a directory that stands for a drive or share, or leads to shares. Its
// metadata is left alone.
func (d *destDir) openDrive() error {
	d.action, d.asIs, d.anchor = ActionUnchanged, true, d.parent.anchor
	if d.r.isAboveDrives(d.path) {
		return nil
	}
	return d.openAnchor(d.r.localPath(d.path))
}
