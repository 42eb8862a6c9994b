package service

import (
	"context"
	"io"
	"os"
	"strconv"
)

// supervisorVariable holds the process id of the supervisor, for its peer.
const supervisorVariable = "SUPERVISOR_OF_GOTONG"

// StartedThis reports whether a service manager started this process itself, not a shell or
// another program in between.
func StartedThis() bool {
	return os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()) || isAgent() || isSupervised()
}

func isAgent() bool { return os.Getenv("XPC_SERVICE_NAME") == agentLabel && os.Getppid() == 1 }

func isSupervised() bool { return os.Getenv(supervisorVariable) == strconv.Itoa(os.Getppid()) }

// UntilStopped returns a context that also ends when the supervisor of this process, if it
// has one, wants it to stop or has died. Both close the standard input.
func UntilStopped(ctx context.Context) context.Context {
	if !isSupervised() {
		return ctx
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, os.Stdin) // an error is an end too
	}()
	return ctx
}

// LogOr returns where a peer logs: to stderr, unless launchd started it, which would let
// that file grow without bound.
func LogOr(stderr io.Writer) io.Writer {
	if unit, err := launchAgent(); err == nil && isAgent() {
		return &logFile{path: unit.Log}
	}
	return stderr
}
