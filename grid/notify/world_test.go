//go:debug x509usefallbackroots=1

package notify_test

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// serverTLS is what the servers of these tests show. The system trusts it, since the file
// of SSL_CERT_FILE has it.
var serverTLS *tls.Config

func TestMain(m *testing.M) {
	if err := trustOwnCertificate(); err != nil {
		panic(err)
	}
	m.Run()
}

func trustOwnCertificate() error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Unix(0, 0), NotAfter: time.Now().AddDate(10, 0, 0), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	serverTLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	own, err := x509.ParseCertificate(der)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AddCert(own)
	x509.SetFallbackRoots(roots) // the first line of this file puts them in place of the system's
	return nil
}

// received is one message as a web server got it.
type received struct {
	path, body string
	header     http.Header
}

// webServer is a web server that keeps what it gets.
type webServer struct {
	*httptest.Server
	mu     sync.Mutex
	status int // of its answers
	got    []received
}

// noAnswer is the status of a server that ends the connection instead.
const noAnswer = 0

func newWebServer(t *testing.T) *webServer {
	w := &webServer{status: http.StatusOK}
	w.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || r.Method != http.MethodPost {
			t.Errorf("%s: %v", r.Method, err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.status == noAnswer {
			panic(http.ErrAbortHandler)
		}
		if w.status < 300 {
			w.got = append(w.got, received{r.URL.RequestURI(), string(body), r.Header})
		}
		answer.WriteHeader(w.status)
	}))
	return w
}

// answer sets the status of the answers from now on.
func (w *webServer) answer(status int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status = status
}

// take returns what came since the last call.
func (w *webServer) take() (got []received) {
	w.mu.Lock()
	defer w.mu.Unlock()
	got, w.got = w.got, nil
	return got
}

// texts returns the bodies of what came since the last call.
func (w *webServer) texts() (texts []string) {
	for _, r := range w.take() {
		texts = append(texts, r.body)
	}
	return texts
}

// letter is an e-mail as a mail server got it.
type letter struct {
	from, to, user, password, text string
	secret                         bool // the connection was encrypted
}

// mailServer is a mail server that takes one letter for each connection.
type mailServer struct {
	address string
	letters chan letter
}

// newMailServer starts a server on the loopback interface, which offers STARTTLS or not, and
// these ways to log in.
func newMailServer(t *testing.T, offersTLS bool, logins string) mailServer {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	s := mailServer{address: listener.Addr().String(), letters: make(chan letter, 10)}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go s.serve(conn, offersTLS, logins)
		}
	}()
	return s
}

func (s mailServer) serve(conn net.Conn, offersTLS bool, logins string) {
	defer conn.Close()
	var l letter
	r := bufio.NewReader(conn)
	say := func(lines ...string) { io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\n") }
	ask := func(what string) string {
		say("334 " + base64.StdEncoding.EncodeToString([]byte(what)))
		line, _ := r.ReadString('\n')
		answer, _ := base64.StdEncoding.DecodeString(strings.TrimSpace(line))
		return string(answer)
	}
	say("220 mail.test ESMTP")
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		verb, rest, _ := strings.Cut(strings.TrimRight(line, "\r\n"), " ")
		switch strings.ToUpper(verb) {
		case "EHLO":
			if offersTLS && !l.secret {
				say("250-mail.test", "250 STARTTLS")
			} else {
				say("250-mail.test", "250 AUTH "+logins)
			}
		case "STARTTLS":
			say("220 go on")
			conn = tls.Server(conn, serverTLS)
			r, l.secret = bufio.NewReader(conn), true
		case "AUTH":
			way, login, _ := strings.Cut(rest, " ")
			switch {
			case !strings.Contains(logins, way):
				say("504 unknown")
				continue
			case way == "LOGIN":
				l.user, l.password = ask("Benutzername:"), ask("Kennwort:")
			default:
				login, _ := base64.StdEncoding.DecodeString(login)
				if parts := strings.Split(string(login), "\x00"); len(parts) == 3 {
					l.user, l.password = parts[1], parts[2]
				}
			}
			if l.password != "secret word" {
				say("535 wrong\x1b[31m password")
				continue
			}
			say("235 welcome")
		case "MAIL":
			l.from = rest
			say("250 ok")
		case "RCPT":
			l.to = rest
			say("250 ok")
		case "DATA":
			say("354 go on")
			for !strings.HasSuffix(l.text, "\r\n.\r\n") {
				line, err := r.ReadString('\n')
				if err != nil {
					return
				}
				l.text += line
			}
			say("250 taken")
		case "QUIT":
			say("221 bye")
			s.letters <- l
			return
		default:
			say("500 what?")
		}
	}
}
