package snapshot

import (
	"bytes"
	"os"
	"slices"
	"strings"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
)

// userXattrs begins the names of the extended attributes that users of Linux can set.
const userXattrs = "user."

// nameRules has the rules for names of the systems that have some.
var nameRules = map[vaultv1.Node_System]filename.Rules{vaultv1.Node_WINDOWS: filename.Windows, vaultv1.Node_MACOS: filename.MacOS}

// localEntry is an entry of a snapshot as the target can hold it.
type localEntry struct {
	node *vaultv1.Node // with its name in the target
	name string        // in the snapshot, by which patterns know it
}

// namesIn returns what names the entries of a directory of the snapshot in the target.
func (r *restore) namesIn(dir *vaultv1.Node) *filename.Directory {
	return &filename.Directory{From: nameRules[dir.System], To: r.rules}
}

// localize changes a node into what the target can hold. It is called for each entry of a
// directory, also for excluded ones, so that no name depends on what is restored.
func localize(node *vaultv1.Node, names *filename.Directory) localEntry {
	entry := localEntry{node, string(node.Name)}
	if name := names.Claim(entry.name); name != entry.name {
		node.Name = []byte(name)
	}
	adaptMetadata(node, thisSystem)
	return entry
}

// adaptMetadata changes the metadata of a node into what a system can keep.
func adaptMetadata(node *vaultv1.Node, to vaultv1.Node_System) {
	if to == vaultv1.Node_WINDOWS {
		node.MtimeNanos -= node.MtimeNanos % 100
	} else if node.System == vaultv1.Node_WINDOWS {
		node.Uid, node.Gid = uint32(os.Geteuid()), uint32(os.Getegid())
	}
	if to == vaultv1.Node_MACOS {
		return // it takes any name of an attribute
	}
	for _, x := range node.Xattrs {
		name := string(x.Name)
		if node.System == vaultv1.Node_MACOS && !strings.HasPrefix(name, userXattrs) || strings.HasPrefix(name, "com.apple.") {
			x.Name = []byte(userXattrs + name)
		}
	}
	slices.SortFunc(node.Xattrs, func(a, b *vaultv1.Xattr) int { return bytes.Compare(a.Name, b.Name) })
}

// reportRenamed reports an entry whose name in the target is not that in the snapshot.
func (r *restore) reportRenamed(path, name string) {
	r.reporting.Lock()
	defer r.reporting.Unlock()
	r.renamed++
	if r.options.Renamed != nil {
		r.options.Renamed(r.shownPath(path), name)
	}
}
