package rules

import (
	"errors"
	"maps"
	"testing"
	"time"
)

func TestParseIoreg(t *testing.T) {
	const text = `+-o IOHIDSystem  <class IOHIDSystem, id 0x100000480, registered, matched, active>
    {
      "HIDIdleTimeDelta" = 7
      "HIDIdleTime" = 181500000000
    }
`
	if idle, err := parseIoreg(text); err != nil || idle != 181500*time.Millisecond {
		t.Error(idle, err)
	}
	for _, bad := range []string{"", `"HIDIdleTime" = 99999999999999999999`} {
		if idle, err := parseIoreg(bad); err == nil {
			t.Errorf("%q is %s", bad, idle)
		}
	}
}

func TestParsePmset(t *testing.T) {
	const battery = " -InternalBattery-0 (id=4653155)\t87%; discharging; 4:10 remaining present: true\n"
	for text, want := range map[string]Power{
		"Now drawing from 'AC Power'\n":                {Known: true, Detail: "plugged in"},
		"Now drawing from 'Battery Power'\n" + battery: {Known: true, Battery: true, Detail: "not plugged in, 87% left"},
		"Now drawing from 'UPS Power'\n":               {Known: true, Battery: true, Detail: "not plugged in"},
		"":                                             {Detail: "unknown: pmset names no source of power"},
	} {
		if got := parsePmset(text); got != want {
			t.Errorf("%q: %+v", text, got)
		}
	}
}

func TestParsePS(t *testing.T) {
	got, err := parsePS(`  PID  PPID NI    RSS      TIME COMM
    1     0 -5  16384 123:04.56 launchd
40012     1 19     32   0:00.08 Final Cut Pro
`, 16<<10)
	want := census{
		1:     {pid: 1, nice: -5, pages: 1024, own: 738456, name: "launchd"},
		40012: {pid: 40012, parent: 1, nice: 19, pages: 2, own: 8, name: "Final Cut Pro"},
	}
	if err != nil || !maps.Equal(got, want) {
		t.Error(got, err)
	}
	if _, err := parsePS("ps: illegal option", 1); err == nil {
		t.Error("no error without a process")
	}
}

// listOnly is a system that has no sum of its busy time.
type listOnly struct{ ticks uint64 }

func (*listOnly) busyTicks() (uint64, error) { return 0, errors.ErrUnsupported }
func (*listOnly) isCopy(_, _ process) bool   { return false }
func (*listOnly) runs(process, string) bool  { return false }
func (l *listOnly) list() (census, error)    { return census{7: {pid: 7, own: l.ticks}}, nil }

func TestLoadFromTheListAlone(t *testing.T) {
	table := &listOnly{}
	p := newProcesses(table, 100)
	p.readProcesses(monday, 1, false, nil)
	table.ticks = 4 * ticksPerSecond
	got, err := p.readProcesses(monday.Add(4*time.Second), 1, false, nil)
	if err != nil || !got.load.Known || got.load.Cores < 0.99 || got.load.Cores > 1 {
		t.Errorf("%+v, %v; want one core", got, err)
	}
}
