package service

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestPeerIsRestartedUntilItStopsOrLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, codes := range [][]int{{0}, {1, 2, -1, 75, 0}, {1, 13}} {
			runs, began := 0, time.Now()
			keepRunning(t.Context(), io.Discard, func() (int, error) { runs++; return codes[runs-1], nil })
			if took := time.Since(began); runs != len(codes) || took != time.Duration(runs-1)*restartAfter {
				t.Errorf("%v: %d runs in %s", codes, runs, took)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), restartAfter/2)
		defer cancel()
		runs := 0
		keepRunning(ctx, io.Discard, func() (int, error) { runs++; return 1, nil })
		if runs != 1 {
			t.Errorf("%d runs of a service that was stopped in its pause", runs)
		}
	})
}

func TestLogKeepsOnlyTheNewest(t *testing.T) {
	log := &logFile{path: filepath.Join(t.TempDir(), logName)}
	for _, letter := range []byte("abcde") {
		log.Write(bytes.Repeat([]byte{letter}, maxLogBytes/2))
	}
	for path, want := range map[string]string{log.path: "e", log.path + olderLog: "cd"} {
		got, err := os.ReadFile(path)
		if err != nil || len(got) != len(want)*maxLogBytes/2 || got[0] != want[0] {
			t.Errorf("%s has %d bytes: %v", path, len(got), err)
		}
	}
}
