package disk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"strconv"
	"strings"
	"syscall"
)

// Errors of files. Test with errors.Is.
var (
	// ErrLocked says that another process, or another open file of this one, holds
	// the lock.
	ErrLocked = errors.New("in use by another process")
	// ErrNewer says that a newer version of the program wrote a file. It is not
	// damaged, and must stay as it is.
	ErrNewer = errors.New("a newer version of gotong wrote it")
)

// IsSystem reports whether err says that the system could not do what it was
// asked for, for instance because the disk is full or too many files are open.
// Such an error says nothing about the content of a file. That something is
// missing, is a file where a directory should be, or lies on a bad sector (EIO) is
// no such error.
func IsSystem(err error) bool {
	var number syscall.Errno
	if !errors.As(err, &number) {
		return false
	}
	for _, found := range []error{fs.ErrNotExist, fs.ErrExist, syscall.ENOTDIR, syscall.EISDIR, syscall.EIO} {
		if errors.Is(err, found) {
			return false
		}
	}
	return !isAboutContent(number)
}

// IsNewer reports whether a file has the version of a newer program and not a
// damaged one. Intact says that a checksum or signature of the file holds. Without
// that a version counts only if one wrong bit cannot have made it.
func IsNewer(version, known uint64, intact bool) bool {
	return version > known && (intact || bits.OnesCount64(version^known) > 1)
}

// MustStay reports whether a file that could not be read must stay as it is: its
// content is not known to be damaged.
func MustStay(err error) bool { return IsSystem(err) || errors.Is(err, ErrNewer) }

// ParseJSON reads a JSON object whose field version has to be the known one. The
// error is ErrNewer for an object that a newer program wrote.
func ParseJSON(data []byte, known uint64, into any) error {
	var has struct {
		Version uint64 `json:"version"`
	}
	if err := json.Unmarshal(data, &has); err != nil {
		return err
	}
	switch {
	case IsNewer(has.Version, known, false):
		return ErrNewer
	case has.Version != known:
		return fmt.Errorf("version %d is not known", has.Version)
	}
	return json.Unmarshal(data, into)
}

// HasNewerMagic is IsNewer for a file that begins with a text of fixed length which
// ends in its version, such as "gotong roster 1\n".
func HasNewerMagic(data []byte, magic string, intact bool) bool {
	field := string(data[:min(len(data), len(magic))])
	magic = strings.TrimRight(magic, "\n\x00")
	name := strings.TrimRight(magic, "0123456789")
	text, found := strings.CutPrefix(field, name)
	if !found {
		return false
	}
	end := strings.IndexFunc(text, func(r rune) bool { return r < '0' || r > '9' })
	if end < 0 {
		end = len(text)
	}
	known, knownErr := strconv.ParseUint(magic[len(name):], 10, 16)
	version, err := strconv.ParseUint(text[:end], 10, 16)
	return knownErr == nil && err == nil && IsNewer(version, known, intact)
}
