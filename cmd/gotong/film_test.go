package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"gotong/grid/gridtest/longtest"
	"gotong/storage/filename"
)

// TestFilm: a film of 1 GB plays on the page while it arrives from friends, two of six of
// them off: its beginning and each other place are there, with FILM_TIMED=1 within two seconds.
// That says nothing while other tests run.
func TestFilm(t *testing.T) {
	longtest.Only(t)
	const (
		size, shown, most = 1 << 30, 1 << 20, 2 * time.Second
		mostMemory        = 320 << 10 // kB: what a backup leaves, and the view; far less than the film
	)
	ctx := testContext(t)
	g := newGrid(t)
	you, friends := grow(ctx, t, g, 6)
	dir := shortTempDir(t)
	film := filepath.Join(dir, "film.mp4")
	out, err := os.Create(film)
	must(t, err)
	_, err = io.Copy(out, io.LimitReader(rand.NewChaCha8([32]byte{1}), size))
	must(t, err)
	must(t, out.Close())
	backup(ctx, t, you, dir)
	for _, friend := range friends[:2] {
		must(t, friend.Kill())
	}

	var ready struct{ URL string }
	must(t, you.JSON(ctx, &ready, "web"))
	top, _, _ := strings.Cut(ready.URL, "/open/")
	jar, _ := cookiejar.New(nil)
	client := &http.Client{Jar: jar}
	get := func(address, ranged string) (*http.Response, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
		must(t, err)
		if ranged != "" {
			r.Header.Set("Range", ranged)
		}
		return client.Do(r)
	}
	first, err := get(ready.URL, "")
	must(t, err)
	must(t, first.Body.Close())
	kept, err := os.Open(film)
	must(t, err)
	defer kept.Close()
	for _, at := range []int64{0, size - shown, size / 2, size / 3, size / 5, size / 7, 3 * size / 4} {
		began := time.Now()
		answer, err := get(top+"/files/raw/latest"+(&url.URL{Path: filename.InTree(film)}).EscapedPath(), fmt.Sprintf("bytes=%d-", at))
		must(t, err)
		got, want := make([]byte, shown), make([]byte, shown)
		_, err = io.ReadFull(answer.Body, got)
		took := time.Since(began)
		must(t, err)
		must(t, answer.Body.Close()) // as a browser does when people choose another place
		if _, err := kept.ReadAt(want, at); err != nil || string(got) != string(want) {
			t.Errorf("at %d: other bytes, %v", at, err)
		}
		t.Logf("at %4d MB: %v", at>>20, took.Round(time.Millisecond))
		if took > most && os.Getenv("FILM_TIMED") != "" {
			t.Errorf("at %d MB it took %v", at>>20, took)
		}
	}

	// A quarter of it is watched without a break, in memory that does not grow with it.
	answer, err := get(top+"/files/raw/latest"+(&url.URL{Path: filename.InTree(film)}).EscapedPath(), fmt.Sprintf("bytes=0-%d", size/4-1))
	must(t, err)
	defer answer.Body.Close()
	began := time.Now()
	n, err := io.Copy(io.Discard, answer.Body)
	if err != nil || n != size/4 {
		t.Errorf("%d bytes, %v", n, err)
	}
	t.Logf("%.0f MB a second", float64(n)/1e6/time.Since(began).Seconds())
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", you.PID()))
	if err != nil {
		return // not on Linux
	}
	_, after, _ := strings.Cut(string(status), "RssAnon:")
	var kilobytes int
	if _, err := fmt.Sscan(after, &kilobytes); err != nil || kilobytes > mostMemory {
		t.Errorf("the peer has %d kB of memory, %v", kilobytes, err)
	}
	t.Logf("%d MB of memory", kilobytes>>10)
}
