//go:build unix

package peernet

import (
	"context"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// sharePort lets another connection use the local port of this one.
func sharePort(_, _ string, c syscall.RawConn) error {
	var failed error
	err := c.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
		if failed == nil {
			failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
		}
	})
	if err != nil {
		return err
	}
	return failed
}

// shareListener lets connections begin from the port of a listener.
func shareListener(_ context.Context, l net.Listener) (net.Listener, error) {
	if raw, err := l.(*net.TCPListener).SyscallConn(); err == nil {
		_ = sharePort("", "", raw) // without it friends relay
	}
	return l, nil
}
