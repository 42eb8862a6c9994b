//go:build !linux && !windows && !darwin

package self

// machineMemory returns how much memory this machine has, or 0 if it is not known.
func machineMemory() uint64 { return 0 }
