package rules

import (
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/windows"
)

func TestPowerStatus(t *testing.T) {
	for status, want := range map[powerStatus]Power{
		{line: 1, battery: 128, charge: 255}:   {Known: true, Detail: "no battery"},
		{line: 1, battery: 8, charge: 50}:      {Known: true, Detail: "plugged in"},
		{line: 0, battery: 1, charge: 80}:      {Known: true, Battery: true, Detail: "not plugged in, 80% left"},
		{line: 0, battery: 255, charge: 255}:   {Known: true, Battery: true, Detail: "not plugged in"},
		{line: 255, battery: 255, charge: 255}: {Detail: "unknown to Windows"},
	} {
		if got := status.power(); got != want {
			t.Errorf("%+v: %+v", status, got)
		}
	}
}

func TestTicksStartOver(t *testing.T) {
	var c tickClock
	const tick = math.MaxUint32 - 999
	want := monday.Add(-3 * time.Second)
	if at := c.timeOf(tick, 2000, monday); !at.Equal(want) {
		t.Errorf("across the end: %s", at)
	}
	if at := c.timeOf(tick, tick, monday.AddDate(0, 0, 50)); !at.Equal(want) {
		t.Errorf("a whole round later: %s", at)
	}
	if at := c.timeOf(5016, 5000, monday); !at.Equal(monday) {
		t.Errorf("a little ahead: %s", at)
	}
}

func TestInputOfOtherSessionsIsNotKnown(t *testing.T) {
	all := []windows.WTS_SESSION_INFO{{SessionID: 1, State: windows.WTSDisconnected}, {SessionID: 2, State: windows.WTSActive}}
	for own, known := range []bool{false, false, true} {
		if err := checkSessions(uint32(own), all); (err == nil) != known {
			t.Errorf("session %d: %v", own, err)
		}
	}
}

func TestOnlySandboxesAreGuests(t *testing.T) {
	c := census{
		8:  {pid: 8, name: "gotong.exe", started: 5},
		12: {pid: 12, parent: 8, name: "GOTONG.EXE", started: 6},
		16: {pid: 16, parent: 8, name: "conhost.exe", started: 6},
		20: {pid: 20, parent: 8, name: "gotong.exe", started: 1},
	}
	new(windowsTable).keepSandboxParents(c)
	if got := c.descendants(8); !maps.Equal(got, map[int]bool{12: true}) {
		t.Error(got)
	}
}

func TestOwnProcessIsListed(t *testing.T) {
	table := &windowsTable{buffer: make([]byte, 256)} // too small
	all, err := table.list()
	self := all[os.Getpid()]
	t.Logf("%+v", self)
	name := strings.TrimSuffix(strings.ToUpper(filepath.Base(os.Args[0])), ".EXE")
	if err != nil || !table.runs(self, name) || self.pages <= 0 {
		t.Errorf("%s is not listed with its memory: %v", name, err)
	}
}
