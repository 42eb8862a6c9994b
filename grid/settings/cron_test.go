package settings

import (
	"fmt"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // Windows has no zones by these names

	"github.com/adhocore/gronx"
	"pgregory.net/rapid"
)

func zone(t testing.TB, name string) *time.Location {
	t.Helper()
	loc, err := time.LoadLocation(name)
	if err != nil {
		t.Skipf("no time zones here: %v", err)
	}
	return loc
}

func TestCronWhenClocksAreSet(t *testing.T) {
	for _, c := range []struct{ zone, cron, after, want string }{
		{"America/Santiago", "30 0 * * *", "2025-09-06 00:30 -0400", "2025-09-07 01:00 -0300"}, // summer time begins at midnight
		{"America/Santiago", "0 3 * * *", "2025-09-06 03:00 -0400", "2025-09-07 03:00 -0300"},
		{"America/Santiago", "0 0 * * 0", "2025-09-05 12:00 -0400", "2025-09-07 01:00 -0300"},
		{"America/Havana", "0 0 * * *", "2026-03-07 12:00 -0500", "2026-03-08 01:00 -0400"},
		{"Atlantic/Azores", "@daily", "2026-03-28 12:00 -0100", "2026-03-29 01:00 +0000"},
		{"Europe/Berlin", "30 2 * * 0", "2026-03-22 02:30 +0100", "2026-03-29 03:00 +0200"}, // an hour that is skipped
		{"Europe/Berlin", "30 2 * * *", "2026-03-29 03:00 +0200", "2026-03-30 02:30 +0200"},
		{"Europe/Berlin", "30 2 * * *", "2026-10-25 02:30 +0200", "2026-10-26 02:30 +0100"}, // one that comes twice
		{"Europe/Berlin", "*/10 * * * *", "2026-10-25 02:50 +0200", "2026-10-25 02:00 +0100"},
		{"Europe/Berlin", "0 * * * *", "2026-10-25 02:00 +0200", "2026-10-25 02:00 +0100"},
		{"Europe/Berlin", "*/10 * * * *", "2026-10-25 02:00 +0100", "2026-10-25 02:10 +0100"},
		{"Australia/Lord_Howe", "15 2 * * *", "2025-10-04 02:15 +1030", "2025-10-05 02:30 +1100"}, // by half an hour
		{"Pacific/Apia", "0 3 * * 5", "2011-12-23 03:00 -1000", "2011-12-31 00:00 +1400"},         // a day that never was
		{"Europe/Berlin", "0 3 * * *", "2040-12-30 03:00 +0100", "2040-12-31 03:00 +0100"},        // the last day of a leap year
		{"UTC", "0 0 29 2 *", "2096-02-29 00:00 +0000", "2104-02-29 00:00 +0000"},
		{"Asia/Kolkata", "0 0 31 12 *", "2026-12-31 00:00 +0530", "2027-12-31 00:00 +0530"},
	} {
		const layout = "2006-01-02 15:04 -0700"
		after, err := time.Parse(layout, c.after)
		if err != nil {
			t.Fatal(err)
		}
		got, err := nextCron(c.cron, after.In(zone(t, c.zone)))
		if err != nil || got.Format(layout) != c.want {
			t.Errorf("%s: %s after %s: %s, %v; want %s", c.zone, c.cron, c.after, got.Format(layout), err, c.want)
		}
	}
}

// TestAnyScheduleRuns: in any time zone the runs of any schedule are no further
// apart than on a clock that is never set, and a day.
func TestAnyScheduleRuns(t *testing.T) {
	zones := []string{"UTC", "Europe/Berlin", "America/Santiago", "America/Havana", "Atlantic/Azores", "America/New_York", "Australia/Lord_Howe",
		"Pacific/Apia", "Africa/Casablanca", "Asia/Tehran", "Asia/Beirut", "Africa/Cairo", "America/Asuncion", "Pacific/Chatham", "America/Scoresbysund",
		"Asia/Gaza", "America/Nuuk", "Asia/Kathmandu", "Pacific/Kiritimati", "Antarctica/Troll", "Europe/Dublin"}
	for _, name := range zones {
		zone(t, name)
	}
	field := func(t *rapid.T, name string, low, high int) string {
		one := rapid.IntRange(low, high)
		switch rapid.IntRange(0, 4).Draw(t, name+" kind") {
		case 0:
			return fmt.Sprintf("%d", one.Draw(t, name))
		case 1:
			return fmt.Sprintf("*/%d", rapid.IntRange(1, max(2, high/2)).Draw(t, name))
		case 2:
			return fmt.Sprintf("%d,%d", one.Draw(t, name), one.Draw(t, name))
		}
		return "*"
	}
	rapid.Check(t, func(t *rapid.T) {
		loc, _ := time.LoadLocation(rapid.SampledFrom(zones).Draw(t, "zone"))
		cron := strings.Join([]string{field(t, "minute", 0, 59), field(t, "hour", 0, 23), field(t, "day", 1, 28), field(t, "month", 1, 12), field(t, "weekday", 0, 6)}, " ")
		at := time.Unix(rapid.Int64Range(1_230_000_000, 2_100_000_000).Draw(t, "after"), 0).In(loc)
		if !validCron(cron) {
			return // such as a Monday that has to be the 1st of some month within the years looked at
		}
		for range 5 {
			clock, err := nextOnClock(cron, clockOf(at))
			if err != nil {
				t.Fatal(err)
			}
			next, err := nextCron(cron, at)
			if err != nil {
				t.Fatal(err)
			}
			if wait := next.Sub(at); wait <= 0 || wait > clock.Sub(clockOf(at))+24*time.Hour {
				t.Fatalf("%s after %v: %v; by the clock it is %v", cron, at, next, clock)
			}
			if due, err := gronx.New().IsDue(cron, clockOf(next)); err != nil || !due {
				if start, _ := next.ZoneBounds(); !next.Equal(start) {
					t.Fatalf("%s is not due at %v", cron, next)
				}
			}
			at = next
		}
	})
}
