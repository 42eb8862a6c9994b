package rules

import (
	"errors"
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var getLastInputInfo = windows.NewLazySystemDLL("user32.dll").NewProc("GetLastInputInfo")

// systemSource asks for the last input in the session in which the peer runs.
func systemSource() source {
	var clock tickClock
	return func() (inputTime, error) {
		if err := errors.Join(checkOwnSession(), getLastInputInfo.Find()); err != nil {
			return inputTime{}, err
		}
		var info struct{ size, tick uint32 } // LASTINPUTINFO
		info.size = uint32(unsafe.Sizeof(info))
		if ok, _, err := getLastInputInfo.Call(uintptr(unsafe.Pointer(&info))); uint32(ok) == 0 {
			return inputTime{}, fmt.Errorf("ask for the last input: %w", err)
		}
		at := clock.timeOf(info.tick, uint32(windows.DurationSinceBoot().Milliseconds()), time.Now())
		return inputTime{at: at, source: "keyboard and mouse"}, nil
	}
}

// tickClock converts milliseconds since boot, which start over every 49 days, to times.
type tickClock struct {
	tick uint32
	at   time.Time
}

// tickLead is how many milliseconds the tick of an input might be ahead of the present one.
const tickLead = 60_000

// timeOf returns the time of a tick, and the same time as long as the tick is the same.
func (c *tickClock) timeOf(tick, nowTick uint32, now time.Time) time.Time {
	if c.at.IsZero() || tick != c.tick {
		c.tick, c.at = tick, now
		if tick-nowTick > tickLead {
			c.at = now.Add(-time.Duration(nowTick-tick) * time.Millisecond)
		}
	}
	return c.at
}

// checkOwnSession returns an error if a user might work in a session whose input this
// process cannot see.
func checkOwnSession() error {
	var own, count uint32
	if err := windows.ProcessIdToSessionId(windows.GetCurrentProcessId(), &own); err != nil {
		return fmt.Errorf("find the login session: %w", err)
	}
	var first *windows.WTS_SESSION_INFO
	if windows.WTSEnumerateSessions(0, 0, 1, &first, &count) != nil {
		return checkSessions(own, nil) // not every user may list them
	}
	defer windows.WTSFreeMemory(uintptr(unsafe.Pointer(first)))
	return checkSessions(own, unsafe.Slice(first, count))
}

func checkSessions(own uint32, all []windows.WTS_SESSION_INFO) error {
	if own == 0 {
		return errors.New("gotong runs outside a login session: start it at login (gotong service install), or set donate.idle to 0s")
	}
	for _, s := range all {
		if s.State == windows.WTSActive && s.SessionID != own {
			return errors.New("another user's session is active, and Windows does not show its input")
		}
	}
	return nil
}
