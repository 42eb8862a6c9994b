//go:build unix

package localgrid

import (
	"os"
	"os/exec"
	"syscall"
)

func (*Peer) askToEnd(process *os.Process) error { return process.Signal(syscall.SIGTERM) }

// detach gives the command a session of its own, so that what ends this
// process's terminal does not end it.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }
