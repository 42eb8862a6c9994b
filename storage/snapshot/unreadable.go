package snapshot

import (
	"errors"
	"fmt"
	"time"

	vaultv1 "gotong/proto/vault/v1"
)

// Why a file is not read, although nothing is wrong with it.
var (
	errLocked = errors.New("is locked by a program that has it open")
	errRemote = errors.New("is only in the cloud and was not fetched: choose to keep it on this device, or exclude it")
)

// keepEarlier puts a file that is locked, or only in the cloud, into the snapshot as an
// earlier backup read it. Else a mailbox that is open every night would be in no recent
// snapshot. It returns false if there is no such state.
func (b *backup) keepEarlier(it *item, why error) bool {
	if it.earlier == nil || !errors.Is(why, errLocked) && !errors.Is(why, errRemote) {
		return false
	}
	node, _, err := cutNode(it.earlier.node)
	if err != nil || node == nil || node.Type != vaultv1.Node_FILE {
		return false
	}
	if all, _ := b.session.ReuseBlobs(it.earlier.blobs); !all {
		return false
	}
	node.Name, node.Link = it.encode.Name, it.encode.Link
	if it.node, err = encodeNode(nil, node); err != nil {
		return false
	}
	if errors.Is(why, errLocked) || it.meta.size != int64(node.Size) || !sameTime(it.meta, node) {
		b.reportSkipped(it.dir.join(it.name), fmt.Errorf("%w; the snapshot has it as it was on %s", why, modTime(node).Format(time.DateTime)))
	}
	it.blobs, it.known = it.earlier.blobs, true
	it.meta.size = -1 // no file has this state, so the next backup tries again
	b.files.Add(1)
	b.bytes.Add(node.Size)
	b.reused.Add(node.Size)
	return true
}
