//go:build linux || windows || darwin

package rules

import (
	"testing"
	"time"
)

// TestSensorsOfThisMachine only looks.
func TestSensorsOfThisMachine(t *testing.T) {
	s := OpenSensors(SensorsConfig{Rules: someRules(), Dir: t.TempDir(), DiskFree: func(string) (int64, error) { return 0, nil }})
	defer s.Close()
	now := time.Now()
	s.Read(now, true)
	f := s.Read(now.Add(time.Second), true)
	if !f.Memory.Known || !f.Load.Known || !f.Power.Known || f.Load.Cores < 0 {
		t.Errorf("%+v", f)
	}
	t.Logf("%+v", f)
}
