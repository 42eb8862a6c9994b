package notify_test

import (
	"encoding/json"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/http"
	"net/mail"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"gotong/grid/notify"
)

// send sends a test message from a peer whose name tries everything.
func send(t *testing.T, channel string, s notify.SMTP) error {
	t.Helper()
	c, err := notify.ParseChannel(channel, s)
	if err != nil {
		t.Fatal(err)
	}
	return c.Send(t.Context(), notify.TestMessage("näs\r\nBcc: x@example.org\x1b[31m"))
}

const sentText = "gotong on näs Bcc: x@example.org?[31m: this is a test; what needs attention is told here"

// TestWebhook: the text is the body, the problem is ASCII in a header.
func TestWebhook(t *testing.T) {
	w := newWebServer(t)
	w.TLS = serverTLS
	w.StartTLS()
	defer w.Close()
	if err := send(t, w.URL+"/topic?auth=token", notify.SMTP{}); err != nil {
		t.Fatal(err)
	}
	got := w.take()
	if len(got) != 1 || got[0].body != sentText || got[0].path != "/topic?auth=token" {
		t.Fatalf("got %+v", got)
	}
	var problem struct{ ID, Peer, What string }
	header := got[0].header.Get("X-Gotong-Problem")
	if err := json.Unmarshal([]byte(header), &problem); err != nil || problem.ID != "test" || !strings.HasPrefix(problem.Peer, "näs") {
		t.Errorf("%+v of %s: %v", problem, header, err)
	}
	if strings.ContainsFunc(header, func(r rune) bool { return r < ' ' || r > '~' }) {
		t.Errorf("%q is not ASCII", header)
	}
	for _, status := range []int{http.StatusForbidden, http.StatusFound, noAnswer} {
		w.answer(status)
		if err := send(t, w.URL+"/topic?auth=token", notify.SMTP{}); err == nil || strings.Contains(err.Error(), "token") || strings.Contains(err.Error(), "topic") {
			t.Errorf("answer %d: %v", status, err)
		}
	}
}

// TestGotify: Gotify gets its JSON, at the path that takes messages.
func TestGotify(t *testing.T) {
	w := newWebServer(t)
	w.Start()
	defer w.Close()
	for _, path := range []string{"", "/message"} {
		if err := send(t, "gotify+"+w.URL+path+"?token=t", notify.SMTP{}); err != nil {
			t.Fatal(err)
		}
		got := w.take()
		var message struct {
			Title, Message string
			Priority       int
		}
		if len(got) != 1 || got[0].path != "/message?token=t" || got[0].header.Get("Content-Type") != "application/json" {
			t.Fatalf("got %+v", got)
		}
		if err := json.Unmarshal([]byte(got[0].body), &message); err != nil || message.Message != sentText || message.Title == "" || message.Priority == 0 {
			t.Errorf("%+v, %v", message, err)
		}
	}
}

// TestMail: a letter goes through STARTTLS and the login that the server offers; its text is
// one header and the body, whatever it tries.
func TestMail(t *testing.T) {
	for _, logins := range []string{"PLAIN", "LOGIN", "XOAUTH2 LOGIN PLAIN"} {
		t.Run(logins, func(t *testing.T) { testMail(t, logins) })
	}
}

func testMail(t *testing.T, logins string) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("secret word\nother line\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := newMailServer(t, true, logins)
	s := notify.SMTP{Host: server.address, User: "me@example.org", PasswordFile: file}
	if err := send(t, "mailto:you@example.org", s); err != nil {
		t.Fatal(err)
	}
	l := <-server.letters
	if !l.secret || l.user != "me@example.org" || l.from != "FROM:<me@example.org>" || l.to != "TO:<you@example.org>" {
		t.Errorf("letter %+v", l)
	}
	message, err := mail.ReadMessage(strings.NewReader(l.text))
	if err != nil {
		t.Fatal(err)
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(message.Header.Get("Subject"))
	if err != nil || subject != sentText || message.Header.Get("Bcc") != "" || message.Header.Get("To") != "<you@example.org>" {
		t.Errorf("header %q, %v", message.Header, err)
	}
	if body, err := io.ReadAll(quotedprintable.NewReader(message.Body)); err != nil || !strings.HasPrefix(string(body), sentText) {
		t.Errorf("body %q, %v", body, err)
	}

	if err := os.WriteFile(file, []byte("wrong"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := send(t, "mailto:you@example.org", s); err == nil || !strings.Contains(err.Error(), "535") || strings.Contains(err.Error(), "\x1b") {
		t.Errorf("with the wrong password: %v", err)
	}
	s.PasswordFile += ".missing"
	if err := send(t, "mailto:you@example.org", s); err == nil || !strings.Contains(err.Error(), "password_file") {
		t.Errorf("without the file: %v", err)
	}
}

// TestMailToThisMachine: a server of this machine may do without encryption and login.
func TestMailToThisMachine(t *testing.T) {
	server := newMailServer(t, false, "PLAIN")
	if err := send(t, "mailto:you@example.org", notify.SMTP{Host: server.address}); err != nil {
		t.Fatal(err)
	}
	if l := <-server.letters; l.secret || l.user != "" || l.from != "FROM:<you@example.org>" {
		t.Errorf("letter %+v", l)
	}
	if err := send(t, "mailto:you@example.org", notify.SMTP{}); err == nil || !strings.Contains(err.Error(), "notify.smtp.host") {
		t.Errorf("without a server: %v", err)
	}
}

// TestPrograms: a command, and the program that shows notices on the desktop, get the text
// as an argument.
func TestPrograms(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the programs are scripts, and others elsewhere")
	}
	dir := t.TempDir()
	script := "#!/bin/sh\nfor last; do :; done\nprintf '%s' \"$last\" >" + dir + "/got\n"
	for _, name := range []string{"tell-me", "notify-send"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	for _, channel := range []string{"exec:" + dir + "/tell-me", "desktop"} {
		if err := send(t, channel, notify.SMTP{}); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(dir + "/got"); err != nil || string(got) != sentText {
			t.Errorf("%s got %q, %v", channel, got, err)
		}
	}
	if err := os.WriteFile(dir+"/tell-me", []byte("#!/bin/sh\necho 'no \033[31m way' >&2\nexit 3\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := send(t, "exec:"+dir+"/tell-me", notify.SMTP{}); err == nil || err.Error() != "exit status 3: no ?[31m way" {
		t.Errorf("a command that fails: %v", err)
	}
	t.Setenv("PATH", dir+"/nothing")
	for _, channel := range []string{"exec:" + dir + "/missing", "exec:" + dir, "desktop"} {
		if c, err := notify.ParseChannel(channel, notify.SMTP{}); err != nil || c.Check() == nil {
			t.Errorf("%s: nothing wrong is found, %v", channel, err)
		}
	}
}

// TestParseChannel: wrong channels are refused, and secrets are not repeated.
func TestParseChannel(t *testing.T) {
	program := "exec:" + filepath.Join(t.TempDir(), "tell-me")
	for text, shown := range map[string]string{
		"https://ntfy.sh/geheim":                  "https://ntfy.sh/…",
		"https://user:geheim@example.org":         "https://example.org/…",
		"https://example.org?token=geheim":        "https://example.org/…",
		"http://127.0.0.1:8080/":                  "http://127.0.0.1:8080",
		"gotify+https://example.org?token=geheim": "gotify+https://example.org/…",
		"mailto:me@example.org":                   "mailto:me@example.org",
		"desktop":                                 "desktop",
		program:                                   program,
	} {
		if c, err := notify.ParseChannel(text, notify.SMTP{}); err != nil || c.String() != shown {
			t.Errorf("%s is shown as %s, %v", text, c, err)
		}
	}
	for _, text := range []string{
		"", "ftp://example.org/geheim", "https:///geheim", "https://exa mple/geheim", "geheim", "mailto:geheim", "mailto:Me <me@example.org>",
		"mailto:a@example.org\r\nRCPT TO:<b@example.org>", "exec:rm", "exec:", "Desktop", "https://example.org/%geheim",
	} {
		if _, err := notify.ParseChannel(text, notify.SMTP{}); err == nil || strings.Contains(err.Error(), "geheim") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
