package sandbox

import (
	"math"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
)

// setProcess starts the child in the lowest class and without a console, so that it
// shows no window and gets no Ctrl-C.
func setProcess(cmd *exec.Cmd, _ isolation) {
	cmd.Env, cmd.Dir = append(cmd.Env, stagingVariable+"="+cmd.Dir), ""
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS | windows.IDLE_PRIORITY_CLASS}
}

// killGroup kills the child. Closing its job object kills anything else.
func killGroup(p *os.Process) { p.Kill() }

// killedFromOutside recognises the exit codes of the Task Manager and taskkill, of
// PowerShell, and of logging off. A child ends with none of them by its own doing.
func killedFromOutside(state *os.ProcessState) bool {
	const loggedOff = 0x40010004 // DBG_TERMINATE_PROCESS
	code := uint32(state.ExitCode())
	return code == 1 || code == math.MaxUint32 || code == loggedOff
}
