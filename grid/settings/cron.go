package settings

import (
	"errors"
	"strings"
	"time"

	"github.com/adhocore/gronx"
)

// errNeverDue says that a cron expression has no occurrence any more.
var errNeverDue = errors.New("is never due")

// maxCronYears bounds how far ahead an occurrence is looked for: one on 29 February
// may be eight years away.
const maxCronYears = 9

// nextCron returns the first occurrence after a time, by the clock of its location.
// What is due in an hour that summer time skips is due when that hour would have
// begun; what is due in one that comes twice is due again only when it is due every
// hour or more often.
func nextCron(expression string, after time.Time) (time.Time, error) {
	wall := clockOf(after)
	due, err := nextOnClock(expression, wall)
	if err != nil {
		return time.Time{}, err
	}
	at := whenClockShows(due, after)
	// The clock may be set back before that.
	start, _ := at.ZoneBounds()
	if start.After(after) {
		again := clockOf(start).Add(-time.Second)
		twice := clockOf(start.Add(-time.Second)).Sub(again)
		if due, err := nextOnClock(expression, again); err == nil && twice > 0 {
			following, err := nextOnClock(expression, due)
			if second := start.Add(due.Sub(clockOf(start))); err == nil && second.Before(at) && following.Sub(due) <= twice {
				return second, nil
			}
		}
	}
	return at, nil
}

// clockOf returns what the clock on the wall shows, as a time without a zone.
func clockOf(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// whenClockShows returns the first time after another at which the clock shows what
// it is given, or goes past it.
func whenClockShows(wall, after time.Time) time.Time {
	const widest = 40 * time.Hour // offsets go from -12 to +14 hours, and one may change by a day
	for at := wall.Add(-widest).In(after.Location()); ; {
		_, offset := at.Zone()
		start, end := at.ZoneBounds()
		if !end.IsZero() && !end.After(at) { // where a zone goes by a rule, Go ends leap years a day early
			end = end.Add(24 * time.Hour)
		}
		found := wall.Add(-time.Duration(offset) * time.Second).In(after.Location())
		if found.Before(start) {
			found = start.In(after.Location())
		}
		if end.IsZero() || found.After(after) && found.Before(end) {
			return found
		}
		at = end
	}
}

// nextOnClock returns the first occurrence after a time on a clock that is never
// set.
func nextOnClock(expression string, after time.Time) (time.Time, error) {
	for limit := after.AddDate(maxCronYears, 0, 0); after.Before(limit); after = after.AddDate(0, 6, 0) {
		if at, err := gronx.NextTickAfter(expression, after, false); err == nil {
			return at, nil
		}
	}
	return time.Time{}, errNeverDue
}

// validCron reports whether an expression has five fields (or is a word such as
// @daily) and is ever due.
func validCron(expression string) bool {
	if fields := len(strings.Fields(expression)); fields != 5 && !(fields == 1 && strings.HasPrefix(expression, "@")) {
		return false
	}
	if !gronx.IsValid(expression) {
		return false
	}
	_, err := nextOnClock(expression, time.Now().UTC())
	return err == nil
}

// NextRun returns the first occurrence of the cron expression after a time, in local time.
func (c SetConfig) NextRun(last time.Time) time.Time {
	at, err := nextCron(c.Cron, last.Local())
	if err != nil { // the configuration was checked
		return last.AddDate(1, 0, 0)
	}
	return at
}
