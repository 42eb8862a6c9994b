package control

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"

	"gotong/grid/disk"
)

const (
	// pipeFile in a home holds the random part of the name of its pipe. All users share
	// the names of pipes, so a peer whose name was taken must be able to choose another.
	pipeFile    = "control.pipe"
	pipePrefix  = `\\.\pipe\gotong-`
	pipeBuffer  = 256 << 10
	maxPipeName = 64
)

// Listen makes the named pipe of a home directory. Only this user can open it, and
// only from this machine. The caller holds the lock of the home.
func Listen(home string) (net.Listener, error) {
	token, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, fmt.Errorf("control pipe: %w", err)
	}
	config := &winio.PipeConfig{SecurityDescriptor: fmt.Sprintf("O:%sD:P(A;;GA;;;%[1]s)", token.User.Sid),
		InputBufferSize: pipeBuffer, OutputBufferSize: pipeBuffer}
	if path, err := pipePath(home); err == nil { // so a peer starts on a full disk too
		if l, err := winio.ListenPipe(path, config); err == nil {
			return l, nil
		}
	}
	name := rand.Text()
	l, err := winio.ListenPipe(pipePrefix+name, config)
	if err != nil {
		return nil, fmt.Errorf("control pipe: %w", err)
	}
	if err := disk.WriteFile(filepath.Join(home, pipeFile), []byte(name), 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("control pipe: %w", err), l.Close())
	}
	return l, nil
}

// pipePath returns the pipe on which the peer of a home directory listened last.
func pipePath(home string) (string, error) {
	name, err := disk.ReadFile(filepath.Join(home, pipeFile), maxPipeName)
	return pipePrefix + url.PathEscape(string(name)), err
}

// connect opens a connection to the named pipe of a home directory.
func connect(ctx context.Context, home string) (net.Conn, error) {
	path, err := pipePath(home)
	var conn net.Conn
	if err == nil {
		conn, err = winio.DialPipeContext(ctx, path)
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		// A peer of an earlier version listens on a socket, where Windows has them.
		if conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(home, socketName)); err == nil {
			return conn, nil
		}
		return nil, notRunning(home, nil)
	case errors.Is(err, context.DeadlineExceeded):
		return nil, NotAnswering()
	case err != nil:
		return nil, notRunning(home, err)
	}
	if err := checkOwner(conn); err != nil {
		return nil, errors.Join(fmt.Errorf("control pipe: %w", err), conn.Close())
	}
	return conn, nil
}

// checkOwner fails for a pipe that another user made under the name that a stopped peer had.
func checkOwner(conn net.Conn) error {
	token, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return err
	}
	pipe := windows.Handle(conn.(interface{ Fd() uintptr }).Fd())
	security, err := windows.GetSecurityInfo(pipe, windows.SE_KERNEL_OBJECT, windows.OWNER_SECURITY_INFORMATION)
	if err != nil {
		return err
	}
	owner, _, err := security.Owner()
	if err != nil {
		return err
	}
	if owner == nil || !owner.Equals(token.User.Sid) {
		return errors.New("it belongs to another user; gotong up makes a new one")
	}
	return nil
}
