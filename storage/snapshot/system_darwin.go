package snapshot

import (
	"golang.org/x/sys/unix"

	vaultv1 "gotong/proto/vault/v1"
)

const thisSystem = vaultv1.Node_MACOS

// isRemote reports whether reading a file would fetch it from a cloud.
func isRemote(st *unix.Stat_t) bool { return st.Flags&unix.SF_DATALESS != 0 }

// errNoXattr is what a missing attribute gives.
const errNoXattr = unix.ENOATTR

// entryPath names an entry of a directory to calls that take a path only.
func entryPath(_ int, dir, name string) string { return dir + "/" + name }
