package home

import (
	"errors"
	"io/fs"

	"gotong/grid/control"
	"gotong/grid/disk"
	"gotong/grid/identity"
	"gotong/grid/roster"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage"
	"gotong/storage/vault"
)

// ExplainOpen says what to do about errors for which no file of the home is to
// blame; other errors stay as they are.
func (h Home) ExplainOpen(err error) error {
	if known := new(control.Failure); err == nil || errors.As(err, &known) {
		return err
	}
	f := &control.Failure{Kind: controlv1.Kind_KIND_TEMPORARY, Meaning: "nothing is damaged, and nothing was changed", Err: err}
	switch {
	case errors.Is(err, disk.ErrNewer):
		f.Kind = controlv1.Kind_KIND_FAILED
		f.What, f.Next = "a newer version of gotong made the home "+h.Dir, "install the newest gotong, then gotong up"
	case disk.IsFull(err):
		f.What, f.Next = "no space is left on the disk of "+h.Dir, "free some space, then gotong up"
	case disk.IsOutOfFiles(err):
		f.What, f.Next = "too many files are open on this machine", "close other programs or raise the limit (ulimit -n), then gotong up"
	default:
		return err
	}
	return f
}

// Unreadable says what it means for a home that a file of it is missing or
// damaged, and what to do; other errors stay as they are.
func (s State) Unreadable(path string, err error) error {
	if disk.MustStay(err) {
		return err
	}
	damaged := false
	for _, is := range []error{fs.ErrNotExist, identity.ErrKeyFile, roster.ErrCorrupt, roster.ErrStatement, roster.ErrNoGenesis, storage.ErrCorrupt, vault.ErrNoVault} {
		damaged = damaged || errors.Is(err, is)
	}
	if path == s.Path(Invites) { // whatever it is: nothing else hangs on them
		damaged = err != nil
	}
	if !damaged {
		return err
	}
	f := &control.Failure{Kind: controlv1.Kind_KIND_CORRUPT, What: "a file of this home is missing or damaged: " + path, Err: err}
	switch path {
	case s.Path(Records):
		f.Meaning = "nothing is lost: it says where others are, and they tell it again"
		f.Next = "mv " + path + " " + path + ".bad; then gotong up"
	case s.Path(Invites):
		f.Meaning = "codes that gotong invite printed may not work any more; nothing else is lost"
		f.Next = "mv " + path + " " + path + ".bad; then gotong up, and gotong invite again"
	default:
		f.Meaning = "this home cannot be a peer any more; your backups are with friends, and your phrase opens them"
		f.Next = "gotong recover PEERID@HOST:PORT --home NEW --phrase-file FILE; the recovery sheet has a friend's line"
	}
	return f
}
