package snapshot

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	vaultv1 "gotong/proto/vault/v1"
)

// share is a directory as some network shares show it: attributes that cannot be
// read, and names that are listed and lead to nothing.
type share struct {
	sourceDir
	denied *bool // attributes are
}

var errDenied = errors.New("input/output error")

type shareFile struct {
	sourceFile
	denied *bool
}

func openShare(denied *bool) func(string) (sourceDir, error) {
	return func(path string) (sourceDir, error) {
		dir, err := openSource(path)
		return share{dir, denied}, err
	}
}

func (s share) names() ([]string, error) {
	names, err := s.sourceDir.names()
	if slices.Contains(names, "plain") {
		names = append(names, "listed only")
	}
	return names, err
}

func (s share) openDir(name string) (sourceDir, error) {
	if strings.HasPrefix(name, "locked") {
		return nil, fs.ErrNotExist
	}
	dir, err := s.sourceDir.openDir(name)
	return share{dir, s.denied}, err
}

func (s share) openFile(name string) (sourceFile, error) {
	if strings.HasPrefix(name, "locked") {
		return nil, fs.ErrNotExist
	}
	f, err := s.sourceDir.openFile(name)
	return shareFile{f, s.denied}, err
}

func (s share) readlink(name string) (string, error) {
	if strings.HasPrefix(name, "locked") {
		return "", fs.ErrNotExist
	}
	return s.sourceDir.readlink(name)
}

func attributes(denied *bool) ([]*vaultv1.Xattr, error) {
	if *denied {
		return nil, errDenied
	}
	return []*vaultv1.Xattr{{Name: []byte("user.x"), Value: []byte("y")}}, nil
}

func (s share) xattrs(string) ([]*vaultv1.Xattr, error)  { return attributes(s.denied) }
func (s share) ownXattrs() ([]*vaultv1.Xattr, error)     { return attributes(s.denied) }
func (f shareFile) ownXattrs() ([]*vaultv1.Xattr, error) { return attributes(f.denied) }

// TestShares: what has no readable attributes is saved without them, and asked for
// them again; what is listed and cannot be opened is reported.
func TestShares(t *testing.T) {
	v, _ := newVault(t)
	src := filepath.Join(t.TempDir(), "src")
	for _, name := range []string{"plain", "locked file", "locked dir/f", "dir/inner"} {
		write(t, src+"/"+name, []byte(name))
	}
	symlink(t, "plain", src+"/link")
	symlink(t, "plain", src+"/locked link")
	waitUntilSettled(t, src)
	denied := true
	var skipped, warned []string
	run := func() BackupSummary {
		skipped, warned = nil, nil
		s := backUpWith(t, v, BackupOptions{Paths: []string{src}, openSource: openShare(&denied),
			Skipped: func(path string, _ error) { skipped = append(skipped, filepath.ToSlash(strings.TrimPrefix(path, src))) },
			Warned:  func(path string, _ error) { warned = append(warned, filepath.ToSlash(strings.TrimPrefix(path, src))) }})
		slices.Sort(skipped)
		slices.Sort(warned)
		return s
	}
	for _, when := range []string{"first", "unchanged"} {
		s := run()
		if want := []string{"/listed only", "/locked dir", "/locked file", "/locked link"}; !slices.Equal(skipped, want) || s.Skipped != 4 {
			t.Errorf("%s: skipped %q", when, skipped)
		}
		if want := []string{"", "/dir", "/dir/inner", "/link", "/plain"}; !slices.Equal(warned, want) {
			t.Errorf("%s: warned of %q", when, warned)
		}
		if got, want := pathsOf(t, v, src), []string{"dir", "dir/inner", "link", "locked dir", "plain"}; !slices.Equal(got, want) {
			t.Errorf("%s: saved %q", when, got)
		}
	}
	denied = false
	if s := run(); len(warned) > 0 || s.NewFiles+s.ChangedFiles != 0 {
		t.Errorf("readable again: warned of %q, %+v", warned, s)
	}
	tr, err := openTree(t.Context(), v, "latest")
	must(t, err)
	defer tr.reader.Close()
	for _, name := range []string{"", "/plain", "/dir/inner", "/link"} {
		if node, _, err := tr.findNode(src + name); err != nil || len(node.Xattrs) != 1 {
			t.Errorf("%s has attributes %v: %v", name, node.GetXattrs(), err)
		}
	}
}
