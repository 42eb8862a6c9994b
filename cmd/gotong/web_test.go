package main

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// TestWebPage: the page that gotong web opens shows a file that changed, its versions and
// their bytes, and puts the older one back. Nothing listens before.
func TestWebPage(t *testing.T) {
	g := newGrid(t)
	ctx := testContext(t)
	you, _ := grow(ctx, t, g, 2)
	dir := t.TempDir()
	name, shown := "letter <b>.txt", "letter &lt;b&gt;.txt"
	if runtime.GOOS == "windows" {
		name, shown = "letter &b.txt", "letter &amp;b.txt"
	}
	letter := filepath.Join(dir, name)
	for i, text := range []string{"the first words", "later words"} {
		if err := os.WriteFile(letter, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		when := time.Now().Add(time.Duration(i-2) * time.Hour)
		if err := os.Chtimes(letter, when, when); err != nil {
			t.Fatal(err)
		}
		backup(ctx, t, you, dir)
	}

	var ready struct{ Type, URL string }
	if err := you.JSON(ctx, &ready, "web"); err != nil || ready.Type != "ready" {
		t.Fatalf("%+v, %v", ready, err)
	}
	top, err := url.Parse(ready.URL)
	if err != nil || top.Hostname() != "127.0.0.1" {
		t.Fatalf("%q, %v", ready.URL, err)
	}
	jar, _ := cookiejar.New(nil)
	client := &http.Client{Jar: jar}
	last := "" // the page to which an answer led
	request := func(method, address string, header ...string) (int, string) {
		t.Helper()
		where, err := top.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		r, err := http.NewRequestWithContext(ctx, method, where.String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		answer, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		last = answer.Request.URL.String()
		return answer.StatusCode, string(text)
	}
	restoreNow := func(address string) (text string) {
		t.Helper()
		status, text := request("POST", address)
		eventually(ctx, t, time.Minute, "the restore is done", func() (bool, error) {
			if status != 200 || strings.Contains(text, `<section class="problem"`) {
				return false, fmt.Errorf("status %d: %s", status, text)
			}
			if strings.Contains(text, "Done: ") {
				return true, nil
			}
			status, text = request("GET", last)
			return false, nil
		})
		return text
	}
	if status, _ := request("GET", "/"); status != 403 {
		t.Errorf("the page is open to everybody: %d", status)
	}
	if status, text := request("GET", ready.URL); status != 200 || !strings.Contains(text, "Is everything safe?") {
		t.Fatalf("status %d: %s", status, text)
	}
	if status, _ := request("GET", ready.URL); status != 403 {
		t.Errorf("the address works twice: %d", status)
	}
	for _, page := range []string{"/", "/backups", "/giving", "/friends", "/jobs", "/settings"} {
		if status, text := request("GET", page); status != 200 || len(text) > 100_000 {
			t.Errorf("%s: status %d, %d bytes", page, status, len(text))
		}
	}

	if status, text := request("POST", "/settings/doctor"); status != 200 || !strings.Contains(text, "Is this machine fit?") {
		t.Errorf("status %d: %s", status, text)
	}
	eventually(ctx, t, time.Minute, "the machine is checked", func() (bool, error) {
		_, text := request("GET", last)
		return strings.Contains(text, "checks passed") && strings.Contains(text, "only you can open"), nil
	})

	if status, text := request("GET", "/files"); status != 200 || !strings.Contains(text, shown) {
		t.Fatalf("status %d: %s", status, text)
	}
	_, text := request("GET", "/files?path="+url.QueryEscape(letter))
	var raw []string
	for part := range strings.SplitSeq(text, `<a href="`) {
		if link, _, _ := strings.Cut(part, `"`); strings.HasPrefix(link, "/files/raw/") && !strings.HasSuffix(link, "download=1") {
			raw = append(raw, html.UnescapeString(link))
		}
	}
	if len(raw) != 2 {
		t.Fatalf("%d versions, want 2: %s", len(raw), text)
	}
	if status, text := request("GET", raw[1], "Range", "bytes=4-8"); status != 206 || text != "first" {
		t.Errorf("status %d, %q", status, text)
	}
	older := strings.Split(raw[1], "/")[3]
	restore := fmt.Sprintf("/files/restore?path=%s&snapshot=%s", url.QueryEscape(letter), older)
	if status, text := request("GET", restore); status != 200 || !strings.Contains(text, "1 replaced") {
		t.Errorf("status %d: %s", status, text)
	}
	if now, _ := os.ReadFile(letter); string(now) != "later words" {
		t.Fatalf("looking at the restore made it: %q", now)
	}
	restoreNow(restore)
	if now, _ := os.ReadFile(letter); string(now) != "the first words" {
		t.Errorf("restored %q", now)
	}
	// What the newest backups have comes back as one tree, here a directory of it.
	if err := os.Remove(letter); err != nil {
		t.Fatal(err)
	}
	said := restoreNow("/files/restore?path=" + url.QueryEscape(dir))
	if now, _ := os.ReadFile(letter); string(now) != "later words" {
		t.Errorf("restored %q: %s", now, said)
	}
}
