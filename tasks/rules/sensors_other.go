//go:build !linux && !windows && !darwin

package rules

import (
	"fmt"
	"runtime"
)

// restWithoutGuests is how long facts are used again. A look costs little here.
const restWithoutGuests = 0

// systemProcesses finds processes only where a procfs like that of Linux is mounted.
func systemProcesses(cfg SensorsConfig) processTable { return procfs{cfg.Proc} }

func (s *Sensors) power() Power { return Power{Detail: "unknown on " + runtime.GOOS} }

func (s *Sensors) memory() Memory { return Memory{} }

func systemSource() source {
	return func() (inputTime, error) {
		return inputTime{}, fmt.Errorf("on %s the last input is not known: let donate.idle_source be a file that something touches, or donate.idle 0s", runtime.GOOS)
	}
}
