package snapshot

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"gotong/storage/filename"
	"gotong/storage/vault"
)

// rootTree is the paths to back up, as the tree that they make from "/" down.
type rootTree struct {
	name     string
	path     string // on this machine; empty above the shares of Windows
	backUp   bool   // all below is wanted; there are no children then
	children []*rootTree
}

// newRootTree sorts paths into a tree. A path below another one adds nothing.
func newRootTree(paths []string) (*rootTree, error) {
	top := &rootTree{path: string(filepath.Separator)}
	if len(paths) == 0 {
		return nil, fmt.Errorf("%w: no path given", ErrNothing)
	}
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			return nil, fmt.Errorf("path %q is not absolute", path)
		}
		top.addPath(path)
	}
	return top, nil
}

// addPath adds an absolute path of any system.
func (t *rootTree) addPath(path string) {
	at, onWindows := "", filename.IsWindows(path)
	for name := range strings.SplitSeq(filename.InTree(path)[1:], "/") {
		if t.backUp || name == "" {
			break
		}
		at += "/" + name
		local := at
		if onWindows {
			var onDrive bool
			if local, onDrive = filename.OnWindows(at); !onDrive {
				local = ""
			}
		}
		t = t.childNamed(name, local)
	}
	t.backUp, t.children = true, nil
}

func (t *rootTree) childNamed(name, path string) *rootTree {
	i, found := slices.BinarySearchFunc(t.children, name, func(c *rootTree, name string) int { return strings.Compare(c.name, name) })
	if !found {
		t.children = slices.Insert(t.children, i, &rootTree{name: name, path: path})
	}
	return t.children[i]
}

// countPaths returns how many paths there are to back up.
func (t *rootTree) countPaths() (n int) {
	if t.backUp {
		return 1
	}
	for _, child := range t.children {
		n += child.countPaths()
	}
	return n
}

// summaryPaths returns the paths as the snapshot tells them: as they were given, or
// the directory in which all are when there are too many.
func (t *rootTree) summaryPaths(paths []string) []string {
	if len(paths) <= vault.MaxSnapshotPaths {
		return paths
	}
	return t.commonDirs()
}

// commonDirs returns the directory in which all paths are, on Windows one for each drive.
func (t *rootTree) commonDirs() (out []string) {
	if t.backUp || len(t.children) > 1 && filepath.IsAbs(t.path) {
		return []string{t.path}
	}
	for _, child := range t.children {
		out = append(out, child.commonDirs()...)
	}
	return out
}

// missingPaths returns those of the snapshot's paths of which something that was
// asked for held nothing, and mount points in them without their drives.
func (b *backup) missingPaths() (out []string) {
	missing := slices.Concat(b.missing, b.unread)
	for _, path := range b.paths {
		if slices.ContainsFunc(missing, func(missing string) bool { return filename.IsWithin(path, missing) || filename.IsWithin(missing, path) }) {
			out = append(out, path)
		}
	}
	return append(out, b.away...)
}
