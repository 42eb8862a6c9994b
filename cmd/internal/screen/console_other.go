//go:build !windows

package screen

import "os"

// enableEscapes returns true: the terminals of these systems always obey escape sequences.
func enableEscapes(*os.File) bool { return true }

// HasOwnWindow returns false: only Windows opens a terminal for a program.
func HasOwnWindow() bool { return false }
