//go:build unix

package control

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// maxSocketPath is what sockaddr_un takes on every platform, less the
// closing zero byte; Linux has 4 more.
const maxSocketPath = 103

// socketPath returns where the control socket of a home directory is. A home whose
// path is too long for a socket address has it in a private directory below the
// temporary one, named after the home.
func socketPath(home string) string {
	path := filepath.Join(home, socketName)
	if len(path) <= maxSocketPath {
		return path
	}
	name := sha256.Sum256([]byte(home))
	return filepath.Join(os.TempDir(), "gotong-"+hex.EncodeToString(name[:8]), socketName)
}

// connect opens a connection to the control socket of a home directory.
func connect(ctx context.Context, home string) (net.Conn, error) {
	path := socketPath(home)
	if dir := filepath.Dir(path); dir != home {
		if err := checkPrivate(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, notRunning(home, nil) // no socket, or one that a killed peer left
	} else if err != nil {
		return nil, notRunning(home, err)
	}
	return conn, nil
}

// Listen makes the control socket of a home directory and replaces one that a
// killed peer left behind. The caller holds the lock of the home, so nobody serves it.
func Listen(home string) (net.Listener, error) {
	path := socketPath(home)
	dir := filepath.Dir(path)
	if dir != home {
		if err := privateDir(dir); err != nil {
			return nil, err
		}
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		l.Close()
		return nil, fmt.Errorf("control socket: %w", err)
	}
	return l, nil
}

// privateDir makes a directory that only this user can enter, in a place where
// others can make directories too.
func privateDir(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("control socket: %w", err)
	}
	return checkPrivate(dir)
}

// checkPrivate fails for a directory in which others could have put a socket.
func checkPrivate(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return fmt.Errorf("control socket: %w", err)
	}
	if !info.IsDir() || !ownedAndPrivate(info) {
		return fmt.Errorf("control socket: %s is not a private directory of this user; use a shorter home path", dir)
	}
	return nil
}

// ownedAndPrivate reports whether only this user can enter a directory.
func ownedAndPrivate(info fs.FileInfo) bool {
	sys, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(sys.Uid) == os.Getuid() && info.Mode().Perm() == 0o700
}
