package portmap

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// fakeRouter is a home's router on the loopback interface: real sockets, one table of
// mappings for all protocols. Its fields are set before it is asked, or under mu.
type fakeRouter struct {
	control *net.UDPConn // PCP and NAT-PMP
	search  *net.UDPConn
	http    *httptest.Server

	mu        sync.Mutex
	pcp       bool
	natPMP    bool
	upnp      bool
	outer     netip.Addr
	taken     map[uint16]bool // outer ports of other machines
	permanent bool            // UPnP without leases
	stubborn  bool            // UPnP refuses to renew what is listed
	refuses   bool            // nobody may open a port
	location  string          // where the description is said to be; empty: here
	serviceAt string          // where the service is said to be
	table     map[uint16]entry
	seconds   uint32 // age of the table; it grows with each answer
	added     int    // requests that made or renewed a mapping
	deleted   int
}

type entry struct {
	inner    netip.AddrPort
	lifetime uint32
	nonce    string // PCP only
}

func newRouter(t *testing.T) *fakeRouter {
	t.Helper()
	r := &fakeRouter{
		outer: netip.MustParseAddr("198.51.100.7"), taken: map[uint16]bool{}, table: map[uint16]entry{}, serviceAt: "/control",
		control: listenUDP(t), search: listenUDP(t),
	}
	r.http = httptest.NewServer(http.HandlerFunc(r.serveHTTP))
	t.Cleanup(r.http.Close)
	go serveUDP(r.control, r.answerControl)
	go serveUDP(r.search, r.answerSearch)
	return r
}

func listenUDP(t *testing.T) *net.UDPConn {
	t.Helper()
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	const wsaNotSupported = syscall.Errno(10045)
	if errors.Is(err, wsaNotSupported) {
		t.Skip("Wine lacks a call by which Go opens UDP sockets: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func serveUDP(conn *net.UDPConn, answer func(request []byte, from netip.AddrPort) []byte) {
	buffer := make([]byte, 2048)
	for {
		n, from, err := conn.ReadFromUDPAddrPort(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if out := answer(buffer[:n], from); err == nil && out != nil {
			_, _ = conn.WriteToUDPAddrPort(out, from) // a lost datagram is no fault of a router
		}
	}
}

// network leads a Mapper to this router and nowhere else.
func (r *fakeRouter) network(inner *netip.AddrPort) network {
	port := func(c *net.UDPConn) uint16 { return c.LocalAddr().(*net.UDPAddr).AddrPort().Port() }
	return network{
		locate: func(_ netip.AddrPort, v6 bool, _ place) (place, error) {
			r.mu.Lock()
			defer r.mu.Unlock()
			if v6 {
				return place{}, errNoRouter
			}
			return place{netip.MustParseAddr("127.0.0.1"), *inner}, nil
		},
		controlPort: port(r.control), searchPort: port(r.search),
	}
}

// change changes what the router does.
func (r *fakeRouter) change(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// restart forgets everything, as a power cut does.
func (r *fakeRouter) restart() {
	r.change(func() { r.table, r.seconds = map[uint16]entry{}, 0 })
}

// only returns the one mapping that there is.
func (r *fakeRouter) only(t *testing.T) (outer uint16, e entry) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.table) != 1 {
		t.Fatalf("the router has the mappings %v, want one", r.table)
	}
	for outer, e = range r.table {
	}
	return outer, e
}

func (r *fakeRouter) count() (mappings, added, deleted int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.table), r.added, r.deleted
}

// grant adds or renews a mapping at the wanted outer port, or the next free one.
func (r *fakeRouter) grant(outer uint16, e entry) uint16 {
	for have, other := range r.table {
		if other.inner == e.inner && other.nonce == e.nonce {
			outer = have
		}
	}
	for r.taken[outer] || r.table[outer].inner.IsValid() && r.table[outer].inner != e.inner {
		outer++
	}
	r.table[outer] = e
	r.added++
	return outer
}

func (r *fakeRouter) remove(inner netip.AddrPort, nonce string) {
	for outer, e := range r.table {
		if e.inner == inner && e.nonce == nonce {
			delete(r.table, outer)
			r.deleted++
		}
	}
}

func (r *fakeRouter) answerControl(request []byte, from netip.AddrPort) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seconds += 3600 // tests have a clock of their own, which this one must not fall behind
	switch {
	case len(request) >= pcpHeader && request[0] == pcpVersion && r.pcp:
		return r.answerPCP(request, from)
	case len(request) >= 2 && request[0] == 0 && r.natPMP:
		return r.answerNATPMP(request, from)
	case len(request) >= 2 && r.natPMP: // the version is not supported
		return binary.BigEndian.AppendUint32([]byte{0, request[1] + answerBit, 0, 1}, r.seconds)
	}
	return nil
}

func (r *fakeRouter) answerNATPMP(request []byte, from netip.AddrPort) []byte {
	out := binary.BigEndian.AppendUint32([]byte{0, request[1] + answerBit, 0, 0}, r.seconds)
	if request[1] == opAddress {
		outer := r.outer.As4()
		return append(out, outer[:]...)
	}
	if r.refuses {
		return []byte{0, request[1] + answerBit, 0, 2, 0, 0, 0, 1}
	}
	port, lifetime := binary.BigEndian.Uint16(request[6:]), binary.BigEndian.Uint32(request[8:])
	inner := netip.AddrPortFrom(from.Addr().Unmap(), binary.BigEndian.Uint16(request[4:]))
	if lifetime == 0 {
		r.remove(inner, "")
	} else {
		port = r.grant(port, entry{inner: inner, lifetime: lifetime})
	}
	out = binary.BigEndian.AppendUint16(out, inner.Port())
	out = binary.BigEndian.AppendUint16(out, port)
	return binary.BigEndian.AppendUint32(out, lifetime)
}

func (r *fakeRouter) answerPCP(request []byte, from netip.AddrPort) []byte {
	out := append([]byte{pcpVersion, request[1] + answerBit, 0, 0}, request[4:8]...)
	out = binary.BigEndian.AppendUint32(out, r.seconds)
	out = append(out, make([]byte, 12)...)
	if request[1] == pcpAnnounce {
		return out
	}
	if client := netip.AddrFrom16([16]byte(request[8:24])).Unmap(); r.refuses || client != from.Addr().Unmap() {
		out[3] = 2 // not authorised
		return out
	}
	body := request[pcpHeader:]
	inner := netip.AddrPortFrom(from.Addr().Unmap(), binary.BigEndian.Uint16(body[16:]))
	port, lifetime, nonce := binary.BigEndian.Uint16(body[18:]), binary.BigEndian.Uint32(request[4:]), string(body[:12])
	if lifetime == 0 {
		r.remove(inner, nonce)
	} else {
		port = r.grant(port, entry{inner, lifetime, nonce})
	}
	outer := r.outer.As16()
	out = append(out, body[:18]...)
	return append(binary.BigEndian.AppendUint16(out, port), outer[:]...)
}

func (r *fakeRouter) answerSearch(request []byte, _ netip.AddrPort) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.upnp || !strings.HasPrefix(string(request), "M-SEARCH * HTTP/1.1\r\n") {
		return nil
	}
	location := r.location
	if location == "" {
		location = r.http.URL + "/description.xml"
	}
	return fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nST: %s\r\nLOCATION: %s\r\n\r\n", searchTargets[0], location)
}

const descriptionOf = `<?xml version="1.0" encoding="iso-8859-1"?>
<root xmlns="urn:schemas-upnp-org:device-1-0"><device><friendlyName>Stra` + "\xdf" + `e &amp; Co</friendlyName>
<serviceList><service><serviceType>urn:schemas-upnp-org:service:Layer3Forwarding:1</serviceType><controlURL>/no</controlURL></service></serviceList>
<deviceList><device><deviceList><device><serviceList>
<service><serviceType> urn:schemas-upnp-org:service:WANIPConnection:1 </serviceType><SCPDURL>/x.xml</SCPDURL><controlURL>%s</controlURL></service>
</serviceList></device></deviceList></device></deviceList></device></root>`

func (r *fakeRouter) serveHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if request.URL.Path == "/description.xml" {
		fmt.Fprintf(w, descriptionOf, r.serviceAt)
		return
	}
	_, action, _ := strings.Cut(strings.Trim(request.Header.Get("Soapaction"), `"`), "#")
	document := make([]byte, 4096)
	n, _ := request.Body.Read(document)
	values := map[string]string{}
	if err := eachElement(document[:n], func(name, text string) { values[name] = text }); err != nil {
		panic(err)
	}
	answer, err := r.act(action, values)
	if err != 0 {
		w.WriteHeader(http.StatusInternalServerError)
		answer = fmt.Sprintf("<s:Fault><faultcode>s:Client</faultcode><detail><UPnPError><errorCode>%d</errorCode></UPnPError></detail></s:Fault>", err)
	}
	fmt.Fprintf(w, `<?xml version="1.0"?><s:Envelope xmlns:s="http://schemas.xmlsoap.org/soap/envelope/"><s:Body><u:%sResponse>%s</u:%[1]sResponse></s:Body></s:Envelope>`, action, answer)
}

// act does an action of UPnP and returns the answer or the code of an error.
func (r *fakeRouter) act(action string, values map[string]string) (string, upnpError) {
	port, _ := strconv.ParseUint(values["NewExternalPort"], 10, 16)
	outer := uint16(port)
	have, listed := r.table[outer]
	switch action {
	case "GetExternalIPAddress":
		return "<NewExternalIPAddress>" + r.outer.String() + "</NewExternalIPAddress>", 0
	case "GetSpecificPortMappingEntry":
		if !listed {
			return "", errNoSuchEntry
		}
		return fmt.Sprintf("<NewInternalPort>%d</NewInternalPort><NewInternalClient>%s</NewInternalClient>", have.inner.Port(), have.inner.Addr()), 0
	case "DeletePortMapping":
		if !listed {
			return "", errNoSuchEntry
		}
		delete(r.table, outer)
		r.deleted++
		return "", 0
	case "AddPortMapping":
		inner, err := netip.ParseAddrPort(values["NewInternalClient"] + ":" + values["NewInternalPort"])
		lifetime, leaseErr := strconv.ParseUint(values["NewLeaseDuration"], 10, 32)
		switch {
		case err != nil || leaseErr != nil || values["NewProtocol"] != "TCP" || values["NewEnabled"] != "1":
			return "", 402
		case r.refuses:
			return "", 606
		case r.permanent && lifetime != 0:
			return "", errPermanentOnly
		case r.taken[outer] || listed && (have.inner != inner || r.stubborn):
			return "", errConflict
		}
		r.table[outer] = entry{inner: inner, lifetime: uint32(lifetime)}
		r.added++
		return "", 0
	}
	return "", 401
}

// elsewhere is another host, which must never be asked.
func elsewhere(t *testing.T) *url.URL {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Skip("no second address on the loopback interface: ", err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("another host was asked for %s", r.URL) }))
	_ = s.Listener.Close()
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
	u, err := url.Parse(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	return u
}
