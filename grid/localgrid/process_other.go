//go:build !unix

package localgrid

import (
	"context"
	"os"
	"os/exec"
)

// askToEnd uses the command, since there is no signal that asks.
func (p *Peer) askToEnd(*os.Process) error { return p.Command(context.Background(), "stop").Run() }

func detach(*exec.Cmd) {}
