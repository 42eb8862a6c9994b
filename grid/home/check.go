package home

import (
	"errors"
	"os"
	"path/filepath"

	"gotong/grid/control"
	controlv1 "gotong/proto/control/v1"
)

// CheckIdle fails with a *control.Failure if no peer is set up in a home, and with one
// of kind KIND_BUSY if a peer or another command uses it.
func CheckIdle(dir string) error {
	h, err := Open(dir)
	if err != nil {
		return err
	}
	release, err := h.Lock()
	if err != nil {
		return err
	}
	release()
	return nil
}

// Check fails with a *control.Failure for a path that cannot be a home, because it
// or a part of it is not a directory or cannot be entered. The directory may be missing.
func Check(dir string) error {
	info, err := os.Stat(dir)
	if errors.Is(err, os.ErrNotExist) {
		if above := filepath.Dir(dir); above != dir { // Windows says the same of a path below a file
			return Check(above)
		}
		return nil
	}
	if err == nil && !info.IsDir() {
		err = &os.PathError{Op: "open", Path: dir, Err: errors.New("not a directory")} // ENOTDIR means "not found" on Windows
	}
	if err != nil {
		return NotUsable("this cannot be the home of a peer", err)
	}
	return nil
}

// NotUsable is the failure of a command whose home cannot be used.
func NotUsable(what string, err error) error {
	return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: what, Meaning: "nothing was changed",
		Next: "give another directory with --home DIR", Err: err}
}

// Access is what other users, apart from administrators, can do with a directory.
type Access struct {
	Read, Write bool
	Why         string // the rule that lets them
	Mend        string // how to keep them out
}
