package self

import "golang.org/x/sys/unix"

// machineMemory returns how much memory this machine has, or 0 if it is not known.
func machineMemory() uint64 {
	total, _ := unix.SysctlUint64("hw.memsize")
	return total
}
