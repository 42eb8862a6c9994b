package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"gotong/cmd/internal/service"
	"gotong/grid/home"
	controlv1 "gotong/proto/control/v1"
)

const (
	// homePatience is how long a service waits for its home before it ends with
	// exitTemporary. The service manager starts it again.
	homePatience = 10 * time.Minute
	// homeAgain is the time between two tries.
	homeAgain = 2 * time.Second

	homeHint = "connect or unlock the disk of "
)

// awaitHome waits until the home of a service can be used. A service is only installed for
// an existing home, so a missing one is on a disk that is not mounted yet. Outside of a
// service awaitHome returns at once.
func (a *app) awaitHome(ctx context.Context) error {
	if !service.StartedThis() {
		return nil
	}
	for began, told := time.Now(), false; ; {
		err := home.CheckIdle(a.home)
		if err == nil {
			return nil
		}
		if time.Since(began) >= homePatience {
			return &failure{code: exitTemporary, what: err.Error(), meaning: "the peer is not running; its service will try again", next: homeHint + a.home, cause: err}
		}
		if !told {
			a.announceWait(err.Error(), homeHint+a.home, homePatience)
			told = true
		}
		select {
		case <-time.After(homeAgain):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// stopWait bounds how long a peer takes to stop.
const stopWait = 30 * time.Second

// stopCommand stops the running peer.
func (a *app) stopCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "stop",
		Short: "Stop gotong on this machine until it is started again",
		Long: `Stop ends the running peer. Friends keep your backups, and wait for yours as they do
when this machine is off. To start the peer again: gotong up. If it is a service, it
starts at the next boot or login too; gotong service uninstall ends that.

To only have the machine or the line for yourself for a while: gotong pause --all.`,
		Example: "  gotong stop",
		Args:    exactArgs(0),
		RunE: func(c *cobra.Command, _ []string) error {
			if err := a.stopPeer(c.Context()); err != nil {
				return err
			}
			if a.json {
				return a.printJSON(document{{"stopped", true}})
			}
			tell(a.stdout, "gotong is stopped. To start it again: gotong up\n")
			return nil
		},
	}
}

// canStop returns an error unless the running peer knows how to stop when it is asked.
func canStop(ctx context.Context, peer controlv1.ControlClient) error {
	_, err := peer.Stop(ctx, &controlv1.StopRequest{Try: true})
	return err
}

// stopPeer stops the running peer and returns when its home is free.
func (a *app) stopPeer(ctx context.Context) error {
	err := a.callPeer(ctx, func(ctx context.Context, peer controlv1.ControlClient) error {
		_, err := peer.Stop(ctx, &controlv1.StopRequest{})
		return err
	})
	if status.Code(err) == codes.Unimplemented {
		return &failure{code: exitFailed, what: "the running peer is older than this program and cannot be stopped by it", meaning: "it goes on", next: "Ctrl-C where gotong up runs, or end its process", cause: err}
	}
	if err != nil {
		return err
	}
	return awaitIdle(ctx, a.home)
}

// awaitIdle waits until the peer of a home, which is stopping, has ended.
func awaitIdle(ctx context.Context, dir string) error {
	return tryUntilDone(ctx, func(context.Context) error { return home.CheckIdle(dir) })
}

// awaitUnloaded waits until the service manager has let go of a service that is stopping.
func awaitUnloaded(ctx context.Context, unit service.Unit) {
	_ = tryUntilDone(ctx, func(ctx context.Context) error { // if it stays, the next command says so
		if loaded, _ := unit.State(ctx); loaded {
			return errors.New("still loaded")
		}
		return nil
	})
}

// awaitPeer waits until the peer, which has just been started, answers.
func awaitPeer(ctx context.Context, a *app) error {
	return tryUntilDone(ctx, func(ctx context.Context) error { return a.callPeer(ctx, canStop) })
}

// tryUntilDone calls try until it succeeds, for at most stopWait. Then it returns the last
// error.
func tryUntilDone(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(homeAgain / 10):
		case <-ctx.Done():
			return err
		}
	}
}

// announceWait says why the peer does not start yet, and what the user can do.
func (o *output) announceWait(why, next string, most time.Duration) {
	fmt.Fprintf(o.stderr, "gotong: the peer is not up yet: %s\n  It tries again for up to %.0f seconds; Ctrl-C stops it\n  try: %s\n",
		printable(why), most.Seconds(), printable(next))
}
