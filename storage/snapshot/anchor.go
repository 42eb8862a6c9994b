package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
	"gotong/storage/vault"
)

// anchor is a directory that a restore does not leave: the
// target or, in place, where a link of this machine leads.
type anchor struct {
	root  *os.Root // nil in a dry run of what is not there
	notes *restoreNotes
	links map[linkKey]*linkGroup // the walk's
}

func (r *restore) newAnchor(root *os.Root) *anchor {
	a := &anchor{root: root, notes: newRestoreNotes(root), links: map[linkKey]*linkGroup{}}
	if root == nil || r.options.DryRun {
		return a
	}
	if removed, err := clearRuns(root); removed > 0 || err != nil {
		r.log.Info("removed what a restore that was killed had left", "entries", removed, "err", err)
	}
	a.notes.createFile()
	return a
}

func (a *anchor) close() {
	a.notes.removeFile()
	if a.root != nil {
		_ = a.root.Close()
	}
}

// snapshotPaths has the backed up paths of a snapshot, and the directories that are in it
// only because they lead to these.
type snapshotPaths struct {
	asked   map[string]bool // the backed up paths, without those inside others
	leading map[string]bool
	// ofWindows has the names at the top that stand for drives and shares, and "" if all do.
	ofWindows map[string]bool
}

// snapshotPathsOf returns the sets for the paths that a snapshot lists.
func snapshotPathsOf(s *vault.Snapshot) snapshotPaths {
	t := snapshotPaths{map[string]bool{}, map[string]bool{}, map[string]bool{"": len(s.Paths) > 0}}
	sorted := make([]string, len(s.Paths))
	for i, p := range s.Paths {
		sorted[i] = s.InTree(p)
		if top, _, _ := strings.Cut(sorted[i][1:], "/"); filename.IsWindows(p) {
			t.ofWindows[top] = true
		} else {
			t.ofWindows[""] = false
		}
	}
	slices.SortFunc(sorted, func(a, b string) int { return len(a) - len(b) })
next:
	for _, asked := range sorted {
		var above []string
		for p := path.Dir(asked); len(p) > 1; p = path.Dir(p) {
			if t.asked[p] {
				continue next
			}
			above = append(above, p)
		}
		t.asked[asked] = true
		for _, p := range above {
			t.leading[p] = true
		}
	}
	return t
}

// inSnapshot returns where a path below the target is in the snapshot.
func (r *restore) inSnapshot(below string) string { return "/" + path.Join(r.base, below) }

// followsLink reports whether a link in the target that has this path is followed, as
// it was when the snapshot was made: only in place, and only on the way to a path
// that was asked for. A link that comes from a snapshot is never one of these.
func (r *restore) followsLink(below string) bool {
	at := r.inSnapshot(below)
	return r.inPlace && (r.paths.leading[at] || r.paths.asked[at])
}

// maxLinks bounds a chain of links.
const maxLinks = 40

// endOfLink returns where a path leads, also when nothing is there.
func endOfLink(path string) (string, error) {
	for range maxLinks {
		dir, err := realPath(filepath.Dir(path))
		if err != nil {
			return "", err
		}
		path = filepath.Join(dir, filepath.Base(path))
		info, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Mode().Type() != fs.ModeSymlink { // junctions are followed when they are opened
			return path, nil
		}
		if err != nil {
			return "", err
		}
		to, err := os.Readlink(path)
		if err != nil {
			return "", err
		}
		if path = to; !filepath.IsAbs(to) {
			path = filepath.Join(dir, to)
		}
	}
	return "", fmt.Errorf("%s: more than %d links", path, maxLinks)
}

// errLink says that a directory was replaced by a link since it was backed up.
var errLink = errors.New("is a link now, which the backup did not follow")

// askedAbove returns the backed up path in which the target is; "" when it is in none,
// or is one.
func (r *restore) askedAbove() string {
	for at := path.Dir(r.inSnapshot("")); len(at) > 1; at = path.Dir(at) {
		if r.paths.asked[at] {
			return at
		}
	}
	return ""
}

// openInside opens a target that is inside of a backed up path, where no link is
// followed.
func (r *restore) openInside(asked string) (root *os.Root, made bool, err error) {
	inside := strings.TrimPrefix(r.inSnapshot(""), asked+"/")
	top, made, err := r.openOrMake(r.localPath(strings.Repeat("../", 1+strings.Count(inside, "/"))))
	if err != nil || top == nil {
		return nil, made, err
	}
	defer func() { _ = top.Close() }()
	for at := inside; at != "."; at = path.Dir(at) {
		if isLink(top, at) {
			return nil, false, &fs.PathError{Op: "open", Path: path.Join(asked, at), Err: errLink}
		}
	}
	if _, err := top.Lstat(inside); errors.Is(err, fs.ErrNotExist) {
		if r.options.DryRun {
			return nil, true, nil
		}
		made = true
		if err := top.MkdirAll(inside, 0o700); err != nil {
			return nil, false, err
		}
	}
	root, err = top.OpenRoot(inside)
	return root, made, err
}

// isLink reports whether an entry is a symbolic link, or a junction of Windows.
func isLink(dir *os.Root, name string) bool {
	_, err := dir.Readlink(name)
	return err == nil
}

// openAnchor makes d a directory outside the target.
func (d *destDir) openAnchor(dir string) (err error) {
	if d.anchor, err = d.r.anchorAt(dir); err != nil {
		return err
	}
	d.below = ""
	d.root, err = d.anchor.root.OpenRoot(".")
	return err
}

// anchorAt returns the anchor of a directory outside the target.
func (r *restore) anchorAt(dir string) (*anchor, error) {
	if a := r.anchors[dir]; a != nil {
		return a, nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	a := r.newAnchor(root)
	r.anchors[dir] = a
	return a, nil
}

// openLinked opens the directory to which the link with the name of d leads. One that
// is gone, as on a new disk, is made.
func (d *destDir) openLinked() (have meta, err error) {
	end, err := endOfLink(d.r.localPath(d.path))
	if err != nil {
		return meta{}, err
	}
	if _, err = os.Stat(end); errors.Is(err, fs.ErrNotExist) {
		d.fresh = true
		if d.r.options.DryRun {
			return meta{}, nil
		}
		err = os.Mkdir(end, 0o700)
	}
	if err != nil {
		return meta{}, err
	}
	if err := d.openAnchor(end); err != nil {
		return meta{}, err
	}
	f, err := d.openHandle()
	if err != nil {
		return meta{}, err
	}
	return lstatIn(f, ".")
}

// resolveLink returns the directory and the node by which a file is restored: when a
// link that is followed has its name, those of what the link leads to. The caller
// ends a directory that is not the given one.
func (r *restore) resolveLink(dir *destDir, node *vaultv1.Node) (*destDir, *vaultv1.Node, error) {
	if !r.followsLink(dir.join(node)) {
		return dir, node, nil
	}
	have, there, err := dir.lookup(string(node.Name))
	if err != nil || !there || have.kind != vaultv1.Node_SYMLINK {
		return dir, node, err
	}
	end, err := endOfLink(r.localPath(dir.join(node)))
	if err != nil {
		return dir, node, err
	}
	a, err := r.anchorAt(filepath.Dir(end))
	if err != nil {
		return dir, node, err
	}
	renamed := proto.Clone(node).(*vaultv1.Node)
	renamed.Name, renamed.Link = []byte(filepath.Base(end)), nil // its other names are elsewhere
	top := newTopDir(r, a, false)
	if below, err := filepath.Rel(r.target, filepath.Dir(end)); err == nil {
		top.path = filepath.ToSlash(below)
	} else {
		top.path = dir.path // on another drive
	}
	return top, renamed, nil
}

// planFileThroughLink plans a regular file where a link that is followed leads, or else
// where it is.
func (r *restore) planFileThroughLink(dir *destDir, rel string, node *vaultv1.Node) error {
	at, node, err := r.resolveLink(dir, node)
	if err == nil {
		err = r.planFile(at, rel, node)
	}
	if at != dir {
		at.endPending()
	}
	return err
}
