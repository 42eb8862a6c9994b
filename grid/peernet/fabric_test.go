package peernet

import (
	"net"
	"testing"
)

func TestPortIsSharedWithDialsButNotWithListeners(t *testing.T) {
	var ends [2]net.Listener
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
	conn, err := TCP{}.DialFrom(t.Context(), own, ends[1].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if conn.LocalAddr().String() != own.String() {
		t.Errorf("dialled from %s, want %s", conn.LocalAddr(), own)
	}
}
