package peernet

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestPortIsSharedWithDialsButNotWithListeners(t *testing.T) {
	var ends [3]net.Listener
	for i := range ends {
		l, err := TCP{}.Listen(t.Context(), "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ends[i] = l
	}
	own := ends[0].Addr()
	if second, err := (TCP{}).Listen(t.Context(), own.String()); err == nil {
		second.Close()
		t.Error("two listeners have one port")
	}
	first, err := TCP{}.DialFrom(t.Context(), &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, ends[1].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	for name, from := range map[string]net.Addr{"listener": own, "connection": first.LocalAddr()} {
		t.Run(name, func(t *testing.T) {
			conn, err := TCP{}.DialFrom(t.Context(), from, ends[2].Addr().String())
			const wsaDenied = syscall.Errno(10013)
			if errors.Is(err, wsaDenied) && from == own {
				t.Skip("Wine does not share the port of a listener: ", err)
			}
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if conn.LocalAddr().String() != from.String() {
				t.Errorf("dialled from %s, want %s", conn.LocalAddr(), from)
			}
		})
	}
}
