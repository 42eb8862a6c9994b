package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/sys/windows"

	vaultv1 "gotong/proto/vault/v1"
)

// A snapshot has the alternate data streams of an entry as its extended attributes, behind
// userXattrs.
const (
	maxStreamBytes = maxNodeBytes / 2 // of all streams of an entry
	maxStreamList  = 64 << 10
	streamHead     = 24 // bytes of a FILE_STREAM_INFO before its name
)

// streamNames returns the alternate data streams of an entry. Most file systems but NTFS
// have none.
func (e windowsEntry) streamNames() ([]string, error) {
	for size := 1 << 10; ; size *= 8 {
		list := make([]byte, size)
		switch err := windows.GetFileInformationByHandleEx(e.handle(), windows.FileStreamInfo, &list[0], uint32(size)); err {
		case nil:
			return parseStreamNames(list), nil
		case windows.ERROR_HANDLE_EOF, windows.ERROR_INVALID_PARAMETER, windows.ERROR_INVALID_FUNCTION, windows.ERROR_INVALID_LEVEL,
			windows.ERROR_NOT_SUPPORTED, windows.ERROR_CALL_NOT_IMPLEMENTED:
			return nil, nil
		default:
			if err != windows.ERROR_MORE_DATA && err != windows.ERROR_INSUFFICIENT_BUFFER || size >= maxStreamList {
				return nil, err
			}
		}
	}
}

// parseStreamNames reads a chain of FILE_STREAM_INFO, and returns the names in order.
func parseStreamNames(list []byte) (names []string) {
	for len(list) >= streamHead {
		next, length := int(binary.LittleEndian.Uint32(list)), int(binary.LittleEndian.Uint32(list[4:]))
		text := make([]uint16, min(length, len(list)-streamHead)/2)
		for i := range text {
			text[i] = binary.LittleEndian.Uint16(list[streamHead+2*i:])
		}
		if name, ok := strings.CutSuffix(windows.UTF16ToString(text), ":$DATA"); ok && len(name) > 1 {
			names = append(names, name[1:])
		}
		if next == 0 || next > len(list) {
			break
		}
		list = list[next:]
	}
	slices.Sort(names)
	return names
}

// ownXattrs returns the streams. With an error come those that could be read.
func (e windowsEntry) ownXattrs() (out []*vaultv1.Xattr, all error) {
	names, all := e.streamNames()
	room := maxStreamBytes
	for _, name := range names {
		value, err := e.readStream(name, room)
		if err != nil {
			all = errors.Join(all, fmt.Errorf("stream %s: %w", name, err))
			continue
		}
		room -= len(value)
		out = append(out, &vaultv1.Xattr{Name: []byte(userXattrs + name), Value: value})
	}
	return out, all
}

func (e windowsEntry) readStream(name string, room int) ([]byte, error) {
	stream, err := e.open(":"+name, windows.FILE_GENERIC_READ, 0)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	value, err := io.ReadAll(io.LimitReader(stream, int64(room)+1))
	if len(value) > room {
		return nil, fmt.Errorf("at most %d KiB of streams are kept for a file", maxStreamBytes>>10)
	}
	return value, err
}

func (e windowsEntry) xattrs(name string) ([]*vaultv1.Xattr, error) {
	entry, err := e.open(name, 0, windows.FILE_OPEN_REPARSE_POINT)
	if err != nil {
		return nil, err
	}
	defer entry.Close()
	return entry.ownXattrs()
}

// setStreams gives an entry the streams of a node, and removes others.
func (e windowsEntry) setStreams(node *vaultv1.Node) error {
	extra, all := e.streamNames()
	for _, x := range restorableXattrs(node.Xattrs) {
		name := strings.TrimPrefix(string(x.Name), userXattrs)
		extra = slices.DeleteFunc(extra, func(other string) bool { return strings.EqualFold(name, other) })
		if err := e.writeStream(name, x.Value); err != nil {
			all = errors.Join(all, fmt.Errorf("attribute %s cannot be kept as a stream on this drive: %w", name, err))
		}
	}
	for _, name := range extra {
		stream, err := e.open(":"+name, windows.DELETE, windows.FILE_DELETE_ON_CLOSE)
		if err == nil {
			err = stream.Close()
		}
		all = errors.Join(all, err)
	}
	return all
}

func (e windowsEntry) writeStream(name string, value []byte) error {
	if name == "" || strings.ContainsAny(name, `:\/`) { // ":$DATA" would be the content itself
		return windows.ERROR_INVALID_NAME
	}
	stream, err := e.create(":"+name, windows.FILE_GENERIC_WRITE, windows.FILE_OVERWRITE_IF, 0)
	if err != nil {
		return err
	}
	_, err = stream.Write(value)
	return errors.Join(err, stream.Close())
}

// isPrivilegedXattr reports whether an attribute belongs to another system, such as the
// access lists of Linux, and is no stream.
func isPrivilegedXattr(attr string) bool { return !strings.HasPrefix(attr, userXattrs) }
