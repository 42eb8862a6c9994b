package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"gotong/grid/disk"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
)

// item is what a user wants back.
type item struct {
	snapshot string // empty: the newest that has the path
	path     string // empty: all of the snapshot
}

// snapshotName matches what names a snapshot and no path: the beginning of an id, latest,
// or a time. What has the same name as a file begins with ./ to mean that one.
var snapshotName = regexp.MustCompile(`^([0-9a-f]{1,64}|latest|yesterday|[0-9a-z.]+-ago|[0-9]{4}-[0-9]{2}-[0-9]{2})(@[^/]*)?$`)

// idName matches what may be the beginning of an id, and the name of a file too.
var idName = regexp.MustCompile(`^[0-9a-f]+$`)

// restoredItem reads [SNAPSHOT] [PATH] and SNAPSHOT:PATH. Whole snapshots need a target:
// without one, what may be an id or a file is a file.
func restoredItem(args []string, hasTarget bool) (item, error) {
	if len(args) == 0 {
		return item{}, nil
	}
	name, at, hasPath := strings.Cut(args[0], ":")
	isName := snapshotName.MatchString(name) && !hasDrive(args[0]) && (hasTarget || len(args) > 1 || hasPath || !idName.MatchString(name))
	switch {
	case len(args) == 2 && (!isName || hasPath):
		return item{}, errors.New("want one SNAPSHOT and one PATH; to restore several files: --include PATTERN, or one command for each")
	case len(args) == 2:
		path, err := typedItemPath(args[1])
		return item{name, path}, err
	case !isName:
		path, err := typedItemPath(args[0])
		return item{"", path}, err
	case strings.HasPrefix(at, "~"):
		path, err := typedItemPath(at)
		return item{name, path}, err
	}
	return item{name, at}, nil
}

// hasDrive reports whether an argument begins with a drive or share of Windows. On other
// systems "c:/home" is a path in the snapshot whose id begins with c.
func hasDrive(arg string) bool {
	return filepath.VolumeName(arg) != "" || filename.IsWindows(arg) && strings.Contains(arg, `\`)
}

// typedItemPath makes a path absolute, unless it is so on another system.
func typedItemPath(typed string) (string, error) {
	if filename.IsWindows(typed) {
		return typed, nil
	}
	if strings.HasPrefix(typed, "/") {
		return filename.InTree(typed), nil
	}
	typed, err := disk.ExpandHome(typed) // the shell leaves it behind a colon and in quotes
	if err != nil {
		return "", err
	}
	return absolutePath(typed)
}

// newestWith returns the newest snapshot that was asked for a path and has it. The path
// was typed in another way, which may have been meant to name a snapshot.
func newestWith(ctx context.Context, peer controlv1.ControlClient, path, typed string) (*controlv1.Snapshot, error) {
	list, err := peer.Snapshots(ctx, &controlv1.SnapshotsRequest{})
	if err != nil {
		return nil, err
	}
	var inside []string // what was backed up below the path
	for _, s := range slices.Backward(list.Snapshots) {
		covers := false
		for _, asked := range s.Paths {
			covers = covers || filename.IsWithin(path, asked)
			if filename.IsWithin(asked, path) && !slices.Contains(inside, asked) {
				inside = append(inside, asked)
			}
		}
		if !covers || slices.ContainsFunc(s.Missing, func(missing string) bool { return filename.Same(missing, path) }) {
			continue
		}
		err := hasPath(ctx, peer, s.Id, path)
		if err == nil {
			return s, nil
		}
		if failureOf(err).code != exitFailed { // which is what a path that is not there gives
			return nil, err
		}
	}
	f := &failure{code: exitUsage, what: "no backup has " + path, meaning: "nothing was restored", next: "gotong find " + shellWords([]string{filepath.Base(path)}) + " looks for the name in all backups"}
	if slices.ContainsFunc(list.Snapshots, func(s *controlv1.Snapshot) bool { return strings.HasPrefix(s.Id, typed) }) {
		return nil, &failure{code: exitUsage, what: "where to? give --to DIR, or --in-place", next: "gotong restore " + typed + " --to DIR"}
	}
	if !strings.ContainsAny(typed, `/\.`) {
		f.what = fmt.Sprintf("no such snapshot: %s; and no backup has %s", typed, path)
	}
	if slices.ContainsFunc(list.Snapshots, func(s *controlv1.Snapshot) bool { return s.Set == typed }) {
		f.next = "gotong restore latest@" + typed + " --in-place, for all of that set"
	}
	if len(inside) > 0 {
		f.what, f.next = fmt.Sprintf("%s was not backed up as a whole, but in parts: %s", path, someOf(inside)), "gotong restore with one of them"
	}
	return nil, f
}

// hasPath returns an error unless a snapshot has a path.
func hasPath(ctx context.Context, peer controlv1.ControlClient, snapshot, path string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := peer.Ls(ctx, &controlv1.LsRequest{Snapshot: snapshot, Path: []byte(path)})
	if err != nil {
		return err
	}
	if _, err = stream.Recv(); errors.Is(err, io.EOF) { // an empty directory
		return nil
	}
	return err
}
