//go:build !linux

package rules

import (
	"fmt"
	"runtime"
	"time"
)

// readTime: there are no terminals below /dev to look at, or they keep no time.
func readTime(string) (time.Time, bool) { return time.Time{}, false }

// openSource returns the source of a name, and what ends it.
func openSource(name string, _ SensorsConfig) (source, func()) {
	switch {
	case name == SourceAuto:
		return systemSource(), func() {}
	case ownSource(name):
		return func() (inputTime, error) {
			return inputTime{}, fmt.Errorf("donate.idle_source %s is for Linux, this is %s: set it to auto", name, runtime.GOOS)
		}, func() {}
	}
	return fileSource(name), func() {}
}
