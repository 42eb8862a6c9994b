package web

import (
	"slices"
	"time"

	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
)

// maxDays are in the bar of time, the last that have a backup.
const maxDays = 14

// dayView leads to a place as it was on a day.
type dayView struct {
	place
	Text string
	Now  bool // it is the day that the page shows
}

// daysOfPlace returns the days on which a place was backed up, newest first: of each the
// last backup, but not the newest of all, which the page shows without any.
func daysOfPlace(at place, snapshots []*controlv1.Snapshot, now time.Time) (out []dayView) {
	covers := func(path string) bool { return filename.IsWithin(at.Path, path) }
	out = []dayView{{place{"", at.Path}, "Now", at.Snapshot == ""}}
	last := ""
	first := true
	for _, s := range snapshots {
		if !slices.ContainsFunc(s.Paths, covers) {
			continue
		}
		day := dayText(time.Unix(0, s.TimeUnixNano), now)
		if !first && (day != last || s.Id == at.Snapshot) && len(out) <= maxDays {
			out = append(out, dayView{place{s.Id, at.Path}, day, s.Id == at.Snapshot})
		}
		first, last = false, day
	}
	if len(out) == 1 {
		return nil
	}
	return out
}

// dayText names a day as people do, within a sentence.
func dayText(t, now time.Time) string {
	switch {
	case t.Format(time.DateOnly) == now.Format(time.DateOnly):
		return "today"
	case t.Format(time.DateOnly) == now.AddDate(0, 0, -1).Format(time.DateOnly):
		return "yesterday"
	case t.Format(time.DateOnly) == now.AddDate(0, 0, 1).Format(time.DateOnly):
		return "tomorrow"
	case now.Sub(t).Abs() < 300*24*time.Hour:
		return t.Format("Mon 2 Jan")
	}
	return t.Format("2 Jan 2006")
}
