package self

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

var globalMemoryStatusEx = windows.NewLazySystemDLL("kernel32.dll").NewProc("GlobalMemoryStatusEx")

// machineMemory returns how much memory this machine has, or 0 if it is not known.
func machineMemory() uint64 {
	var status struct { // MEMORYSTATUSEX
		size, _ uint32
		total   uint64
		_       [6]uint64
	}
	status.size = uint32(unsafe.Sizeof(status))
	globalMemoryStatusEx.Call(uintptr(unsafe.Pointer(&status)))
	return status.total
}
