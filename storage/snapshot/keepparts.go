package snapshot

import (
	"context"
	"errors"
	"slices"

	"gotong/storage/vault"
)

// keepPart is some of the snapshots of a group, among which the rules choose once
// more.
type keepPart struct {
	name      string // for people, after a reason
	decisions []*Decision
}

// partsOf returns the snapshots that the rules must not lose to others that have
// less: those that skipped nothing, and for each path that was missing at times,
// such as a drive that was unplugged, those that have it. So each path keeps as
// many snapshots as the rules say, however long it is away.
func partsOf(group []*Decision) []keepPart {
	var parts []keepPart
	seen := map[string]bool{string(slices.Repeat([]byte{1}, len(group))): true}
	add := func(name string, has func(d *Decision) bool) {
		part := keepPart{name: name}
		key := make([]byte, len(group))
		for i, d := range group {
			if has(d) {
				key[i] = 1
				part.decisions = append(part.decisions, d)
			}
		}
		if !seen[string(key)] {
			seen[string(key)] = true
			parts = append(parts, part)
		}
	}
	add(" that skipped nothing", func(d *Decision) bool { return d.Snapshot.Skipped == 0 && len(d.Snapshot.Missing) == 0 })
	asked := map[string]bool{}
	for _, d := range group {
		for _, path := range d.Snapshot.Missing {
			if asked[path] {
				continue
			}
			asked[path] = true
			add(" with "+path, func(d *Decision) bool { return d.Snapshot.Covers(path) })
		}
	}
	return parts
}

// FindMissing returns the paths of a snapshot that have nothing in it. Those of earlier
// versions do not say it themselves.
func FindMissing(ctx context.Context, v *vault.Vault, s vault.Snapshot) (missing []string, err error) {
	reader, err := v.NewReader(ctx)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	for _, path := range s.Paths {
		node, err := FindNode(reader, &s, path)
		if err != nil && !errors.Is(err, ErrNoPath) {
			return nil, err
		}
		if err != nil || isDir(node) && node.Content.GetSize() == 0 {
			missing = append(missing, path)
		}
	}
	return missing, nil
}
