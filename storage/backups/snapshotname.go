package backups

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"gotong/grid/control"
	"gotong/grid/settings"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage/vault"
)

const (
	// setMark is between the name of a snapshot and the set that is meant.
	setMark   = "@"
	yesterday = "yesterday"
	agoSuffix = "-ago"
)

// snapshotName turns a name that the user may write into one that the vault knows:
// latest@SET, and the names of a time, become an id. A colon and the path after it stay.
// Of a time it prefers the snapshots that were asked for the path, which may be empty.
func (v *Vault) snapshotName(ctx context.Context, text, below string) (string, error) {
	name, at, hasPath := strings.Cut(text, ":")
	name, set, hasSet := strings.Cut(name, setMark)
	until, isTime, err := timeNamed(name, time.Now())
	if err != nil {
		return "", control.Usage(err.Error(), "gotong snapshots")
	}
	if !isTime && (name != vault.Latest || !hasSet) { // an id, or latest of all
		return text, nil
	}
	list, err := v.vault.Snapshots(ctx)
	if err != nil {
		return "", v.explainTooFew(err)
	}
	ofSet := func(s vault.Snapshot) bool { return matchesSet(s, set, nil) }
	old := func(s vault.Snapshot) bool { return ofSet(s) && (!isTime || s.Created.Before(until)) }
	last := newestOf(list, old)
	if below = cmp.Or(below, at); isTime && below != "" {
		last = cmp.Or(newestOf(list, func(s vault.Snapshot) bool { return old(s) && s.Covers(below) }), last)
	}
	switch {
	case hasSet && (set == "" || newestOf(list, ofSet) == nil):
		return "", &control.Failure{Kind: controlv1.Kind_KIND_USAGE, What: fmt.Sprintf("there is no snapshot of a set %q", set), Next: "gotong snapshots"}
	case last == nil:
		return "", &control.Failure{Kind: controlv1.Kind_KIND_USAGE, What: fmt.Sprintf("no snapshot is as old as %s", name), Next: "gotong snapshots"}
	case hasPath:
		return last.ID.String() + ":" + at, nil
	}
	return last.ID.String(), nil
}

// timeNamed returns the time that a name stands for: the newest snapshot before it is
// meant. A day stands for its end, in local time. Other names are no time; ids have
// neither dashes nor the letter y.
func timeNamed(name string, now time.Time) (until time.Time, ok bool, err error) {
	year, month, day := now.Date()
	if name == yesterday {
		return time.Date(year, month, day, 0, 0, 0, 0, now.Location()), true, nil
	}
	if length, ago := strings.CutSuffix(name, agoSuffix); ago {
		period, err := settings.ParsePeriod(length)
		return now.Add(-time.Duration(period)), true, err
	}
	date, err := time.ParseInLocation(time.DateOnly, name, now.Location())
	if err != nil {
		if len(name) == len(time.DateOnly) && strings.Count(name, "-") == 2 {
			return time.Time{}, false, fmt.Errorf("there is no day %s: want YEAR-MONTH-DAY, such as %s", name, now.Format(time.DateOnly))
		}
		return time.Time{}, false, nil
	}
	return date.AddDate(0, 0, 1), true, nil
}
