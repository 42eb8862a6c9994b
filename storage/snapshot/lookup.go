package snapshot

import (
	"errors"
	"fmt"
	"path"
	"strings"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
	"gotong/storage/vault"
)

// FindNode returns the node at a path of a snapshot; the node of "/" has no name. The
// error is ErrNoPath, or that of reading.
func FindNode(reader *vault.Reader, s *vault.Snapshot, at string) (*vaultv1.Node, error) {
	node, _, err := (&tree{snapshot: *s, reader: reader}).findNode(at)
	return node, err
}

// lister calls a function with each entry of a directory.
type lister func(dir *vaultv1.Node, fn func(*vaultv1.Node) error) error

// finder returns the entry of a directory that a name means, or nil.
type finder func(dir *vaultv1.Node, name string, anyCase bool) (*vaultv1.Node, error)

// findIn returns the node at a path of any system, and the path as the snapshot spells it.
// In a snapshot of Windows, a path without a drive is on the first one.
func findIn(s *vault.Snapshot, root *vaultv1.Node, at string, find finder) (*vaultv1.Node, string, error) {
	tries := []string{s.InTree(at)}
	anyCase := filename.Local.AnyCase || filename.IsWindows(at)
	if len(s.Paths) > 0 && !filename.IsWindows(at) {
		if volume, _ := filename.CutVolume(s.Paths[0]); volume != "" {
			tries = append(tries, volume+tries[0])
		}
	}
	for _, try := range tries {
		node, spelled := root, "/"
		for name := range strings.FieldsFuncSeq(try, func(c rune) bool { return c == '/' }) {
			if node == nil || !isDir(node) {
				node = nil
				break
			}
			var err error
			if node, err = find(node, name, anyCase); err != nil {
				return nil, "", err
			}
			spelled = path.Join(spelled, string(node.GetName()))
		}
		if node != nil {
			return node, spelled, nil
		}
	}
	if filename.IsWindows(at) { // quoting would double its backslashes
		return nil, "", fmt.Errorf("%w: %s", ErrNoPath, at)
	}
	return nil, "", fmt.Errorf("%w: %q", ErrNoPath, at)
}

// errFound ends a search.
var errFound = errors.New("found")

// findEntry is a finder. If no entry has the very name, it takes the only one that differs
// in how accents are written, or in letter case where its own system ignores that.
func (each lister) findEntry(dir *vaultv1.Node, name string, anyCase bool) (found *vaultv1.Node, err error) {
	alike := 0
	err = each(dir, func(n *vaultv1.Node) error {
		if string(n.Name) == name {
			found = n
			return errFound
		}
		rules := filename.Rules{AnyAccents: true, AnyCase: anyCase || nameRules[n.System].AnyCase}
		if rules.Key(string(n.Name)) == rules.Key(name) {
			found = n
			alike++
		}
		return nil
	})
	if errors.Is(err, errFound) || err == nil && alike == 1 {
		return found, nil
	}
	return nil, err
}
