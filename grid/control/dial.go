package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	controlv1 "gotong/proto/control/v1"
)

const (
	socketName = "control.sock"
	// messageBytes bounds one message on the control socket; a run names
	// all its items in one.
	messageBytes = 64 << 20
	dialTimeout  = 5 * time.Second
)

// Dial connects to the running peer of a home directory. The caller
// closes the connection. If the peer does not run, the error is a *Failure.
func Dial(ctx context.Context, dir string) (*grpc.ClientConn, error) {
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	probe, err := connect(limited, dir)
	if err != nil {
		return nil, err
	}
	probe.Close()
	conn, err := grpc.NewClient("passthrough:///control",
		grpc.WithTransportCredentials(insecure.NewCredentials()), // only this user can connect
		grpc.WithUnaryInterceptor(boundQueries(queryTimeout)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 2 * queryTimeout}), // awaitAnswer gives up before
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return connect(ctx, dir)
		}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(messageBytes), grpc.MaxCallSendMsgSize(messageBytes)))
	if err != nil {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	if err := awaitAnswer(ctx, conn, queryTimeout); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// notRunning is the failure of a command that finds no peer. The cause may be nil.
func notRunning(home string, cause error) *Failure {
	return &Failure{Kind: controlv1.Kind_KIND_NOT_SET_UP, What: "the peer of " + home + " is not running",
		Meaning: "it neither backs up nor serves others", Next: "gotong up", Err: cause}
}

// awaitAnswer waits until the peer speaks, limit at most. One that is stopped or
// stuck takes connections and says nothing.
func awaitAnswer(ctx context.Context, conn *grpc.ClientConn, limit time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		state := conn.GetState()
		switch state {
		case connectivity.Ready, connectivity.TransientFailure: // the call says what is wrong
			return nil
		case connectivity.Idle: // not begun, or cut off at once
			conn.Connect()
		}
		if conn.WaitForStateChange(limited, state) {
			continue
		}
		if ctx.Err() != nil {
			return status.FromContextError(ctx.Err()).Err()
		}
		return NotAnswering()
	}
}

// NotAnswering is the failure of a command whose peer takes calls and says nothing.
func NotAnswering() *Failure {
	return &Failure{Kind: controlv1.Kind_KIND_TEMPORARY, What: "the peer runs, but does not answer",
		Meaning: "it is suspended, stuck or very busy; everything it confirmed is on disk",
		Next:    "the same command later, or stop it and gotong up"}
}

// queryTimeout bounds a command that is one question and one answer. A peer that
// is stopped or stuck accepts it and never answers.
const queryTimeout = 30 * time.Second

// boundQueries gives every unary call that has no deadline one.
func boundQueries(limit time.Duration) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, request, answer any, conn *grpc.ClientConn, call grpc.UnaryInvoker, options ...grpc.CallOption) error {
		if _, bounded := ctx.Deadline(); !bounded {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, limit)
			defer cancel()
		}
		return call(ctx, method, request, answer, conn, options...)
	}
}
