package peernet

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// sharePort lets another connection use the local port of this one.
func sharePort(_, _ string, c syscall.RawConn) error {
	var failed error
	err := c.Control(func(fd uintptr) {
		failed = syscall.SetsockoptInt(syscall.Handle(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	})
	return errors.Join(err, failed)
}

// shareListener replaces a listener by one from whose port connections can begin. Windows
// wants to know that before the port is bound, and then does not say if it is in use.
func shareListener(ctx context.Context, l net.Listener) (net.Listener, error) {
	if err := l.Close(); err != nil {
		return nil, err
	}
	lc := net.ListenConfig{Control: sharePort, KeepAliveConfig: tcpKeepAlive()}
	return lc.Listen(ctx, "tcp", l.Addr().String())
}
