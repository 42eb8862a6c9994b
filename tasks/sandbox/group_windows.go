package sandbox

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/windows"
)

// group is the job object of a child. Only the peer has a handle of it, so the child
// cannot change its limits, and ends when the peer does.
type group struct {
	job windows.Handle // zero means none
}

const allDesktopLimits uint32 = windows.JOB_OBJECT_UILIMIT_DESKTOP | windows.JOB_OBJECT_UILIMIT_DISPLAYSETTINGS |
	windows.JOB_OBJECT_UILIMIT_EXITWINDOWS | windows.JOB_OBJECT_UILIMIT_GLOBALATOMS | windows.JOB_OBJECT_UILIMIT_HANDLES |
	windows.JOB_OBJECT_UILIMIT_READCLIPBOARD | windows.JOB_OBJECT_UILIMIT_WRITECLIPBOARD | windows.JOB_OBJECT_UILIMIT_SYSTEMPARAMETERS

// confineToGroup puts the process of c, which waits for its setup, into a job object of
// its own.
func (l *Launcher) confineToGroup(c *Child, s setup) []Layer {
	err := c.enterJob(c.cmd.Process, processMemory(s.Duty, s.Limits))
	memory, children, desktop := err, err, err
	if err == nil {
		memory = c.checkJobLimit(windows.JOB_OBJECT_LIMIT_JOB_MEMORY)
		children = c.checkJobLimit(windows.JOB_OBJECT_LIMIT_ACTIVE_PROCESS)
		// Last, because a job with these limits cannot be nested in one that the peer is in.
		desktop = c.limitDesktop()
	}
	return []Layer{
		layerOf(LayerJob, false, err),
		layerOf(LayerJobMemory, false, memory),
		layerOf(LayerChildren, false, children),
		layerOf(LayerDesktop, false, desktop),
	}
}

// enterJob creates the job with its limits and puts p into it.
func (g *group) enterJob(p *os.Process, memory int64) (err error) {
	if g.job, err = windows.CreateJobObject(nil, nil); err != nil {
		return fmt.Errorf("create job object: %w", err)
	}
	limits := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{JobMemoryLimit: uintptr(memory)}
	basic := &limits.BasicLimitInformation
	basic.ActiveProcessLimit, basic.PriorityClass = 1, windows.IDLE_PRIORITY_CLASS
	basic.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE | windows.JOB_OBJECT_LIMIT_DIE_ON_UNHANDLED_EXCEPTION |
		windows.JOB_OBJECT_LIMIT_JOB_MEMORY | windows.JOB_OBJECT_LIMIT_ACTIVE_PROCESS
	if err := setJob(g.job, windows.JobObjectExtendedLimitInformation, &limits); err != nil {
		return fmt.Errorf("limit job object: %w", err)
	}
	// Fixing the class might need a privilege. The child was started in it anyway.
	basic.LimitFlags |= windows.JOB_OBJECT_LIMIT_PRIORITY_CLASS
	setJob(g.job, windows.JobObjectExtendedLimitInformation, &limits)
	gone := p.WithHandle(func(h uintptr) { err = windows.AssignProcessToJobObject(g.job, windows.Handle(h)) })
	if err := errors.Join(gone, err); err != nil {
		return fmt.Errorf("enter job object: %w", err)
	}
	return nil
}

// checkJobLimit returns an error unless the system reports the limit as set.
func (g *group) checkJobLimit(flag uint32) error {
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	err := queryJob(g.job, windows.JobObjectExtendedLimitInformation, &limits)
	return confirm(err == nil && limits.BasicLimitInformation.LimitFlags&flag != 0)
}

func (g *group) limitDesktop() error {
	want, got := allDesktopLimits, uint32(0)
	if err := setJob(g.job, windows.JobObjectBasicUIRestrictions, &want); err != nil {
		return fmt.Errorf("limit job object: %w", err)
	}
	err := queryJob(g.job, windows.JobObjectBasicUIRestrictions, &got)
	return confirm(err == nil && got&want == want)
}

// leaveGroup closes the job object, which kills any process that is left in it.
func (g *group) leaveGroup() {
	if g.job != 0 {
		windows.CloseHandle(g.job)
		g.job = 0
	}
}

func setJob[T any](job windows.Handle, class uint32, info *T) error {
	var pin runtime.Pinner // the address is passed as a number
	pin.Pin(info)
	defer pin.Unpin()
	_, err := windows.SetInformationJobObject(job, class, uintptr(unsafe.Pointer(info)), uint32(unsafe.Sizeof(*info)))
	return err
}

func queryJob[T any](job windows.Handle, class int32, info *T) error {
	var pin runtime.Pinner // the address is passed as a number
	pin.Pin(info)
	defer pin.Unpin()
	return windows.QueryInformationJobObject(job, class, uintptr(unsafe.Pointer(info)), uint32(unsafe.Sizeof(*info)), nil)
}
