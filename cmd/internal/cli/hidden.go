package cli

import (
	"io"
	"runtime"

	"gotong/cmd/internal/service"
	"gotong/tasks/sandbox"
)

// runHidden runs the child process in which guests run, or the supervisor of the service
// on Windows, which users never start themselves. It comes before everything else, so that
// a child starts fast and does not touch the home.
func runHidden(args []string, stdin io.Reader, stdout io.Writer) (int, bool) {
	if len(args) > 0 && args[0] == sandbox.ChildCommand {
		return sandbox.ChildMain(args[1:], stdin, stdout), true
	}
	if len(args) > 0 && args[0] == service.SupervisorCommand && runtime.GOOS == "windows" {
		return service.SupervisorMain(args[1:]), true
	}
	return 0, false
}
