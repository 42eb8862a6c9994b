package rules

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/windows"
)

const (
	// unitsPerTick converts the system's 100 ns to ticks.
	unitsPerTick = 10_000_000 / ticksPerSecond
	// idleBasePriority is that of the class which the Task Manager calls Low.
	idleBasePriority = 4
	// Bounds of the list of all processes with their threads.
	firstListBytes = 256 << 10
	maxListBytes   = 64 << 20
)

var getSystemTimes = kernel32.NewProc("GetSystemTimes")

// windowsTable is the processTable of Windows. It opens no process, so it also sees
// those of other users and of the system.
type windowsTable struct{ buffer []byte }

func systemProcesses(SensorsConfig) processTable {
	return &windowsTable{buffer: make([]byte, firstListBytes)}
}

func (*windowsTable) busyTicks() (uint64, error) {
	var idle, kernel, user uint64 // kernel includes idle
	ok, _, err := getSystemTimes.Call(uintptr(unsafe.Pointer(&idle)), uintptr(unsafe.Pointer(&kernel)), uintptr(unsafe.Pointer(&user)))
	if uint32(ok) == 0 {
		return 0, fmt.Errorf("read processor times: %w", err)
	}
	return subtractToZero(kernel+user, idle) / unitsPerTick, nil
}

// fillBuffer has the system write its list to the buffer, which grows as needed.
func (t *windowsTable) fillBuffer() error {
	for {
		var n uint32
		err := windows.NtQuerySystemInformation(windows.SystemProcessInformation, unsafe.Pointer(&t.buffer[0]), uint32(len(t.buffer)), &n)
		if !errors.Is(err, windows.STATUS_INFO_LENGTH_MISMATCH) || len(t.buffer) >= maxListBytes {
			return err
		}
		t.buffer = make([]byte, 2*len(t.buffer))
	}
}

func (t *windowsTable) list() (census, error) {
	if err := t.fillBuffer(); err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	out := census{}
	for rest, more := t.buffer, true; more; {
		info := (*windows.SYSTEM_PROCESS_INFORMATION)(unsafe.Pointer(&rest[0]))
		p := process{
			pid: int(info.UniqueProcessID), parent: int(info.InheritedFromUniqueProcessID),
			name:    windows.UTF16ToString(unsafe.Slice(info.ImageName.Buffer, info.ImageName.Length/2)),
			own:     uint64(info.UserTime+info.KernelTime) / unitsPerTick,
			started: uint64(info.CreateTime), pages: int64(info.WorkingSetSize) / int64(os.Getpagesize()),
		}
		if info.BasePriority == idleBasePriority {
			p.policy = policyIdle
		}
		out[p.pid] = p
		rest, more = rest[info.NextEntryOffset:], info.NextEntryOffset != 0
	}
	delete(out, 0) // its time is that of idle cores
	t.keepSandboxParents(out)
	return out, nil
}

// keepSandboxParents leaves a parent only to processes that a copy of themselves
// started, as sandboxes are. Windows keeps the number of a parent that has ended and
// gives it again, and the host of a console is a child too.
func (t *windowsTable) keepSandboxParents(c census) {
	for pid, p := range c {
		if parent := c[p.parent]; parent.started > p.started || !t.isCopy(p, parent) {
			p.parent = 0
			c[pid] = p
		}
	}
}

func (t *windowsTable) isCopy(a, b process) bool { return t.runs(a, b.name) }

func (*windowsTable) runs(p process, program string) bool {
	return strings.EqualFold(p.name, program) || strings.EqualFold(p.name, program+".exe")
}
