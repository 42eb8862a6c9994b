//go:build !windows

package home

import (
	"fmt"
	"os"
)

// MakePrivate makes a directory that other users cannot open, with its parents. One that
// exists stays as it is.
func MakePrivate(dir string) error { return os.MkdirAll(dir, 0o700) }

// AccessOf returns what other users can do with a directory.
func AccessOf(dir string) (Access, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return Access{}, err
	}
	mode := info.Mode().Perm()
	return Access{Read: mode&0o055 != 0, Write: mode&0o022 != 0, Why: fmt.Sprintf("mode %04o", mode), Mend: "chmod 700 " + dir}, nil
}
