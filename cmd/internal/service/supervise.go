package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"gotong/grid/disk"
	controlv1 "gotong/proto/control/v1"
)

const (
	// restartAfter is the pause before a peer that failed is started again.
	restartAfter = 10 * time.Second
	// stopPatience is how long a peer has to stop before it is killed.
	stopPatience = 20 * time.Second
	// lookEvery is how often the supervisor looks whether it must end.
	lookEvery = time.Second
)

// run is the supervisor: it keeps the peer running until one of the two is stopped.
func (s supervisor) run(ctx context.Context) error {
	text, err := Unit{Path: s.path(unitName)}.Installed()
	if err != nil {
		return err
	}
	_, home, found := strings.Cut(strings.TrimRight(text, "\r\n"), homeKey)
	if !found {
		return fmt.Errorf("%s names no home; try: gotong service install", s.path(unitName))
	}
	held, err := s.awaitLock(lookEvery) // isActive takes it for a moment
	if err != nil {
		return fmt.Errorf("%s: %w", s.path(lockName), err)
	}
	defer held.Close()
	if err := disk.Remove(s.path(stopName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	ctx, cancel := signal.NotifyContext(ctx, syscall.SIGTERM) // the user logs out
	defer cancel()
	go func() {
		defer cancel()
		awaitFile(ctx, s.path(stopName))
	}()
	log := &logFile{path: s.path(logName)}
	started := func() { os.Stderr.Close() } // start waits for this
	keepRunning(ctx, log, func() (int, error) { return runPeer(ctx, s.path(programName), home, log, started) })
	return nil
}

// awaitFile returns when a file exists or ctx ends.
func awaitFile(ctx context.Context, path string) {
	for pause(ctx, lookEvery) {
		if _, err := os.Stat(path); err == nil {
			return
		}
	}
}

// pause waits, and returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// keepRunning runs a peer again and again, until it was stopped or has left the grid, or ctx
// ends. It goes on after a wrong configuration, because a panic has the same exit code.
func keepRunning(ctx context.Context, log io.Writer, peer func() (exitCode int, err error)) {
	logger := slog.New(slog.NewTextHandler(log, nil))
	for {
		code, err := peer()
		if ctx.Err() != nil || code == 0 || code == int(controlv1.Kind_KIND_REFUSED) {
			logger.Info("the service ends", "code", code)
			return
		}
		logger.Error("the peer failed and will be restarted", "err", err, "after", restartAfter)
		if !pause(ctx, restartAfter) {
			return
		}
	}
}

// runPeer runs a peer to its end, and stops it when ctx ends. The exit code is -1 if it did
// not start. It calls started after the try.
func runPeer(ctx context.Context, program, home string, log io.Writer, started func()) (exitCode int, err error) {
	peer := exec.CommandContext(ctx, program, "--home", home, "up")
	// Settings of the terminal that installed the service would hold only until the next login.
	peer.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(strings.ToUpper(v), "GOTONG_") })
	peer.Env = append(peer.Env, supervisorVariable+"="+strconv.Itoa(os.Getpid()))
	peer.Stdout, peer.Stderr = log, log
	input, err := peer.StdinPipe()
	if err != nil {
		return -1, err
	}
	peer.Cancel, peer.WaitDelay = input.Close, stopPatience // see UntilStopped
	err = peer.Start()
	started()
	if err == nil {
		err = peer.Wait()
	}
	return peer.ProcessState.ExitCode(), err
}
