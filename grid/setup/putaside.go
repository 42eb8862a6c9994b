package setup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"gotong/grid/disk"
	"gotong/grid/home"
	"gotong/grid/identity"
	"gotong/grid/roster"
)

// HasLeft reports whether a home has a peer that left its grid for good. It is false for
// one that others removed, which may still be undone, and while a peer uses the home.
func HasLeft(dir string) bool {
	h := home.At(dir)
	if !h.IsSetUp() {
		return false
	}
	release, err := h.Lock()
	if err != nil {
		return false
	}
	defer release()
	key, err := identity.LoadNodeKey(h.State().Path(home.NodeKey))
	if err != nil {
		return false
	}
	r, err := roster.Open(h.State().Path(home.Roster))
	if err != nil {
		return false
	}
	left := r.View().RemovedItself(key.PeerID())
	return r.Close() == nil && left
}

// PutAside renames what the peer of a home wrote, so that a new one can be made there with
// the same configuration. It returns the new name.
func PutAside(dir string) (aside string, err error) {
	h := home.At(dir)
	release, err := h.Lock()
	if err != nil {
		return "", err
	}
	defer release()
	name := filepath.Join(dir, "left-"+time.Now().Format(time.DateOnly))
	aside = name
	for n := 2; ; n++ {
		if _, err := os.Lstat(aside); errors.Is(err, os.ErrNotExist) {
			break
		} else if err != nil {
			return "", err
		}
		aside = fmt.Sprintf("%s-%d", name, n)
	}
	if err := disk.Rename(h.State().Dir, aside); err != nil {
		return "", home.NotUsable("cannot put the files of the old peer aside", err)
	}
	return aside, disk.SyncDir(dir)
}
