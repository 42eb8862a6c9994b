package self

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"gotong/grid"
)

// MachineAddresses returns the addresses at which a peer that listens on addr is
// reached: that address itself or, when it listens on all, every address of the
// machine's interfaces that means something elsewhere. If the system does not list
// them, the loopback address comes with the error.
func MachineAddresses(addr net.Addr) ([]string, error) {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok || tcp.IP != nil && !tcp.IP.IsUnspecified() {
		return []string{addr.String()}, nil
	}
	found, err := net.InterfaceAddrs()
	if err != nil {
		return []string{net.JoinHostPort("127.0.0.1", strconv.Itoa(tcp.Port))}, fmt.Errorf("addresses of this machine: %w", err)
	}
	var out, loopback []string
	for _, a := range found {
		prefix, ok := a.(*net.IPNet)
		if !ok || prefix.IP.IsLinkLocalUnicast() || prefix.IP.IsMulticast() || tcp.IP.To4() != nil && prefix.IP.To4() == nil { // listens on IPv4 only
			continue
		}
		text := net.JoinHostPort(prefix.IP.String(), strconv.Itoa(tcp.Port))
		if prefix.IP.IsLoopback() {
			loopback = append(loopback, text)
		} else {
			out = append(out, text)
		}
	}
	// Peers on one machine reach each other even when it has no network.
	return append(out, loopback...), nil
}

// MergeAddresses returns each address once, as many as fit into a record.
func MergeAddresses(sources ...[]string) (out []string) {
	for _, a := range slices.Concat(sources...) {
		if len(a) <= grid.MaxAddressLen && !strings.ContainsAny(a, " \t\r\n") && !slices.Contains(out, a) && len(out) < grid.MaxAddresses {
			out = append(out, a)
		}
	}
	return out
}

// hostOf returns the IP address of HOST:PORT; for a name an invalid one.
func hostOf(address string) netip.Addr {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return netip.Addr{}
	}
	ip, _ := netip.ParseAddr(host) // a name is no error
	return ip.Unmap()
}

// IsLoopback reports whether HOST:PORT means the machine itself.
func IsLoopback(address string) bool { return hostOf(address).IsLoopback() }

// OnThisMachine reports whether no address means anything elsewhere.
func OnThisMachine(addresses []string) bool {
	return !slices.ContainsFunc(addresses, func(a string) bool { return !IsLoopback(a) })
}

// IsPublic reports whether HOST:PORT may mean the same peer everywhere. A name counts.
func IsPublic(address string) bool {
	ip := hostOf(address)
	return !ip.IsValid() || grid.IsPublic(ip)
}

// IsPublic4 reports whether HOST:PORT is public and no address of IPv6.
func IsPublic4(address string) bool { return IsPublic(address) && !hostOf(address).Is6() }
