package sandbox

import (
	"os"

	"golang.org/x/sys/windows"
)

var (
	ntdll            = windows.NewLazySystemDLL("ntdll.dll")
	ntSuspendProcess = ntdll.NewProc("NtSuspendProcess")
	ntResumeProcess  = ntdll.NewProc("NtResumeProcess")
)

// stopProcesses suspends every thread of a child, which has no children of its own.
func stopProcesses(p *os.Process) bool { return callOnProcess(ntSuspendProcess, p) }

func continueProcesses(p *os.Process) { callOnProcess(ntResumeProcess, p) }

// callOnProcess reports whether the system has the call and it succeeded.
func callOnProcess(call *windows.LazyProc, p *os.Process) (ok bool) {
	if call.Find() != nil {
		return false
	}
	p.WithHandle(func(h uintptr) {
		status, _, _ := call.Call(h)
		ok = windows.NTStatus(status) == windows.STATUS_SUCCESS
	})
	return ok
}
