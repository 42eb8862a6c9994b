package self

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"gotong/grid"
)

// TestAddresses: what is advertised comes first, and a peer that listens on all
// interfaces names none of them "all".
func TestAddresses(t *testing.T) {
	one, err := MachineAddresses(&net.TCPAddr{IP: net.IPv4(10, 1, 2, 3), Port: 7000})
	if one = MergeAddresses([]string{"example.org:7", "10.1.2.3:7000"}, one); err != nil || !slices.Equal(one, []string{"example.org:7", "10.1.2.3:7000"}) {
		t.Errorf("got %v, %v", one, err)
	}
	_, unlisted := net.InterfaceAddrs()
	for _, ip := range []net.IP{nil, net.IPv4zero, net.IPv6unspecified} {
		all, err := MachineAddresses(&net.TCPAddr{IP: ip, Port: 7000})
		if (err == nil) != (unlisted == nil) || len(all) == 0 || len(all) > grid.MaxAddresses {
			t.Errorf("%v: %v, %v", ip, all, err)
		}
		for _, address := range all {
			host, _, err := net.SplitHostPort(address)
			if err != nil || net.ParseIP(host) == nil || net.ParseIP(host).IsUnspecified() {
				t.Errorf("%v: address %q", ip, address)
			}
		}
	}
	many := make([]string, 2*grid.MaxAddresses)
	for i := range many {
		many[i] = fmt.Sprintf("h%d:1", i)
	}
	if got := MergeAddresses(many, one); len(got) != grid.MaxAddresses {
		t.Errorf("%d addresses", len(got))
	}
}
