// Package firststart makes a peer for the page of a machine that has none. It runs the
// commands of this program that people would type.
package firststart

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"sync"

	"gotong/cmd/internal/child"
	"gotong/grid/control"
	controlv1 "gotong/proto/control/v1"
)

// Setup implements web.Setup.
type Setup struct {
	child.Program
	service bool // the peer can run as a service

	once sync.Once
	done chan struct{}
	peer *exec.Cmd // the new peer, unless it is a service
}

// New returns what makes a peer in a home.
func New(home string, service bool) (*Setup, error) {
	program, err := child.NewProgram(home)
	return &Setup{Program: program, service: service, done: make(chan struct{})}, err
}

// Start implements web.Setup. Where no service can be made the peer runs until Wait returns.
func (s *Setup) Start(ctx context.Context) error {
	if s.service {
		return s.Run(ctx, "", func([]byte) {}, "--json", "service", "install")
	}
	c := s.Command(context.WithoutCancel(ctx), "--json", "up")
	c.Stderr = os.Stderr
	lines, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	s.peer = c
	if _, err := bufio.NewReader(lines).ReadBytes('\n'); err != nil { // it says when it is ready
		s.peer = nil
		return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: "the new peer does not start", Meaning: "it is made, and nothing is lost", Next: "gotong up", Err: c.Wait()}
	}
	return nil
}

// Done implements web.Setup.
func (s *Setup) Done() { s.once.Do(func() { close(s.done) }) }

// Wait returns when the browser has gone on to the new peer, and that is a service or has
// ended. It stops a peer of its own when ctx ends.
func (s *Setup) Wait(ctx context.Context, started func()) error {
	select {
	case <-ctx.Done():
	case <-s.done:
	}
	if s.peer == nil {
		return nil
	}
	if ctx.Err() == nil {
		started()
	}
	ended := make(chan error, 1)
	go func() { ended <- s.peer.Wait() }()
	select {
	case <-ctx.Done():
		_ = child.Interrupt(s.peer.Process) // it may have ended
		<-ended
		return nil
	case err := <-ended:
		return err
	}
}
