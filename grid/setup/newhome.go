package setup

import (
	"errors"
	"os"
	"path/filepath"

	"gotong/grid"
	"gotong/grid/control"
	"gotong/grid/disk"
	"gotong/grid/home"
	controlv1 "gotong/proto/control/v1"
)

const (
	newStateName   = ".peer-new"
	newOwnerName   = ".peer-new-for"
	joinPhraseName = ".join-phrase"
	abandonedName  = ".abandoned"
)

// newHome is the home of a peer in the making. Besides what home describes it has:
//
//	.peer-new/     the state of the new peer, until all of it is durable and a rename
//	               makes it peer/. Leftovers are swept by the next try, except for the
//	               node key if that try is for the same owner: statements that were
//	               signed for that key are of use then
//	.peer-new-for  the owner of .peer-new/
//	.join-phrase   the phrase of a new owner who joins, sealed, until it was shown
//	.abandoned/    node keys of joins that were given up
type newHome struct {
	home.Home
}

func (h newHome) newState() home.State { return home.State{Dir: filepath.Join(h.Dir, newStateName)} }

// mustBeNew fails when the home is set up.
func (h newHome) mustBeNew() error {
	if h.IsSetUp() {
		return &control.Failure{Kind: controlv1.Kind_KIND_REFUSED, What: h.Dir + " is the home of a peer already",
			Meaning: "nothing was changed", Next: "gotong up, or give another --home"}
	}
	return nil
}

// prepare makes an empty directory for the state of an owner's new peer. Only the node
// key of an earlier try for the same owner stays.
func (h newHome) prepare(owner grid.OwnerID) (home.State, error) {
	fresh, forWhom := h.newState(), filepath.Join(h.Dir, newOwnerName)
	if err := errors.Join(disk.RemoveTemps(forWhom), disk.RemoveTemps(h.joinPhrase())); err != nil {
		return home.State{}, err
	}
	before, err := disk.ReadFile(forWhom, maxIDText)
	if disk.IsSystem(err) {
		return home.State{}, err
	}
	if err != nil || string(before) != owner.String() {
		if err := h.keepAbandonedKey(fresh); err != nil {
			return home.State{}, err
		}
		if err := os.RemoveAll(fresh.Dir); err != nil {
			return home.State{}, err
		}
		if err := disk.WriteFile(forWhom, []byte(owner.String()), 0o600); err != nil {
			return home.State{}, err
		}
	}
	if err := home.MakePrivate(fresh.Dir); err != nil {
		return home.State{}, err
	}
	entries, err := os.ReadDir(fresh.Dir)
	if err != nil {
		return home.State{}, err
	}
	for _, entry := range entries {
		if path := filepath.Join(fresh.Dir, entry.Name()); path != fresh.Path(home.NodeKey) {
			if err := os.RemoveAll(path); err != nil {
				return home.State{}, err
			}
		}
	}
	return fresh, nil
}

// maxIDText bounds a file that holds an id.
const maxIDText = 128

// finish makes the new state that of the home, durably.
func (h newHome) finish(fresh home.State) error {
	if err := disk.SyncDir(fresh.Dir); err != nil {
		return err
	}
	if err := disk.Rename(fresh.Dir, h.State().Dir); err != nil {
		return err
	}
	if err := disk.SyncDir(h.Dir); err != nil {
		return err
	}
	for _, name := range []string{newOwnerName, abandonedName} {
		_ = os.RemoveAll(filepath.Join(h.Dir, name)) // of no use, and of no harm, from here on
	}
	return nil
}

// makeHome makes the home directory if it is missing.
func makeHome(dir string) (newHome, error) {
	if err := home.Check(dir); err != nil {
		return newHome{}, err
	}
	if err := home.MakePrivate(dir); err != nil {
		return newHome{}, home.NotUsable("cannot make the home", err)
	}
	return newHome{home.At(dir)}, nil
}
