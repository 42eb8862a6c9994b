//go:build !linux && !windows

package sandbox

// tryAll has nothing to try: what a native program could do here is what any
// program of the user can.
func tryAll(string, Targets) []Attempt { return nil }
