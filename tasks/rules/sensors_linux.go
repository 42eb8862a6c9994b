package rules

import (
	"os"
	"path/filepath"
)

// restWithoutGuests is how long facts are used again. A look costs little here.
const restWithoutGuests = 0

func systemProcesses(cfg SensorsConfig) processTable { return procfs{cfg.Proc} }

func (s *Sensors) power() Power { return readPower(s.cfg.Sys) }

func (s *Sensors) memory() (m Memory) {
	if text, err := os.ReadFile(filepath.Join(s.cfg.Proc, "meminfo")); err == nil {
		m, _ = parseMemory(text) // not known then
	}
	return m
}
