package snapshot

import (
	"fmt"

	"golang.org/x/sys/unix"

	vaultv1 "gotong/proto/vault/v1"
)

const thisSystem = vaultv1.Node_UNIX

// isRemote is false: Linux has no placeholders of files in a cloud.
func isRemote(*unix.Stat_t) bool { return false }

// errNoXattr is what a missing attribute gives.
const errNoXattr = unix.ENODATA

// entryPath names an entry of an open directory to calls that take a path only.
func entryPath(dirfd int, _, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dirfd, name)
}
