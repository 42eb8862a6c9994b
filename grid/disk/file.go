package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// WriteFile replaces the file at path: temporary file in the same directory,
// write, fsync, close, rename, fsync of the directory. An error of fsync is
// final: the temporary file is removed and nothing is tried again.
func WriteFile(path string, data []byte, perm fs.FileMode) error {
	dir := filepath.Dir(path)
	temp, err := os.CreateTemp(dir, tempPattern(path))
	if err != nil {
		return err
	}
	if err := fill(temp, data, perm); err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	if err := Rename(temp.Name(), path); err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return SyncDir(dir)
}

func tempPattern(path string) string { return "." + filepath.Base(path) + ".*.tmp" }

// RemoveTemps deletes what a crash in the middle of WriteFile left beside path.
// Nobody else may be writing that file.
func RemoveTemps(path string) error { return removeMatching(filepath.Dir(path), tempPattern(path)) }

// RemoveAllTemps deletes what crashes in the middle of WriteFile left in a
// directory, which need not exist. Nobody else may be writing files there.
func RemoveAllTemps(dir string) error { return removeMatching(dir, tempPattern("*")) }

func removeMatching(dir, pattern string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if ok, _ := filepath.Match(pattern, entry.Name()); ok { // a bad pattern matches nothing
			err = errors.Join(err, os.Remove(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}

func fill(temp *os.File, data []byte, perm fs.FileMode) error {
	_, err := temp.Write(data)
	if err == nil {
		err = temp.Chmod(perm)
	}
	if err == nil {
		err = temp.Sync()
	}
	return errors.Join(err, temp.Close())
}

// Rename is os.Rename. Windows refuses that while a reader or a virus scanner has one of
// the files open, so there it waits a moment for them.
func Rename(from, to string) error {
	return retryWhileOpen(func() error { return os.Rename(from, to) })
}

// Remove deletes the file and makes the deletion durable. It waits as Rename does.
func Remove(path string) error {
	if err := retryWhileOpen(func() error { return os.Remove(path) }); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// ReadFile reads a file that may have at most max bytes; a longer one is an
// error, not a truncated answer.
func ReadFile(path string, max int64) ([]byte, error) {
	var f *os.File
	err := retryWhileOpen(func() (err error) { // WriteFile might be replacing it
		f, err = os.Open(path)
		return err
	})
	if err != nil {
		return nil, err
	}
	defer f.Close() // opened for reading only
	data, err := io.ReadAll(io.LimitReader(f, max+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > max {
		return nil, fmt.Errorf("%s: more than %d bytes", path, max)
	}
	return data, nil
}

// SyncDir makes the entries of a directory durable: files created, renamed or
// removed in it before the call.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(SyncOpenDir(d), d.Close())
}

// IsBelowHome reports whether a path is ~ or begins with ~/, on Windows also with ~\.
func IsBelowHome(path string) bool {
	return path == "~" || strings.HasPrefix(filepath.ToSlash(path), "~/")
}

// ExpandHome replaces ~ at the beginning of a path by the home directory of the user who
// runs this program.
func ExpandHome(path string) (string, error) {
	if !IsBelowHome(path) {
		return path, nil
	}
	user, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return filepath.Join(user, path[1:]), nil
}

// maxSecretBytes bounds the files of ReadSecret.
const maxSecretBytes = 4096

// ReadSecret returns the first line of a file, which has a password or a token. The path may
// begin with ~. An empty line is an error.
func ReadSecret(path string) (string, error) {
	path, err := ExpandHome(path)
	if err != nil {
		return "", err
	}
	text, err := ReadFile(path, maxSecretBytes)
	if err != nil {
		return "", err
	}
	secret, _, _ := strings.Cut(string(text), "\n")
	if secret = strings.TrimSuffix(secret, "\r"); secret == "" {
		return "", fmt.Errorf("%s: its first line is empty", path)
	}
	return secret, nil
}
