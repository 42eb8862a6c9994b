// Package longtest keeps tests that take long out of ordinary runs, so that all tests
// together stay quick.
package longtest

import (
	"os"
	"testing"
)

// Only skips the test unless LONG_TESTS is set in the environment. It must be the first
// line of the test: so .ci/full finds those that it has to run.
func Only(t testing.TB) {
	t.Helper()
	if os.Getenv("LONG_TESTS") == "" {
		t.Skip("takes long: LONG_TESTS=1 runs it")
	}
}

// NotShort skips the test in short runs, such as those with the race detector. It is for
// tests with one goroutine, in which that finds nothing and takes ten times as long.
func NotShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes long, and has nothing for the race detector")
	}
}
