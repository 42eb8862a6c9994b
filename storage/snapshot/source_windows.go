package snapshot

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"unsafe"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"

	vaultv1 "gotong/proto/vault/v1"
)

const thisSystem = vaultv1.Node_WINDOWS

const (
	// keptAttributes are those that Node.attributes has, next to what says that a link is
	// one to a directory.
	keptAttributes = windows.FILE_ATTRIBUTE_READONLY | windows.FILE_ATTRIBUTE_HIDDEN | windows.FILE_ATTRIBUTE_SYSTEM | windows.FILE_ATTRIBUTE_NOT_CONTENT_INDEXED
	// remoteAttributes mark a file whose content is fetched when it is read.
	remoteAttributes = windows.FILE_ATTRIBUTE_RECALL_ON_DATA_ACCESS | windows.FILE_ATTRIBUTE_OFFLINE

	tagIsLink       = 0x20000000 // a bit: the entry stands for another one
	tagSocket       = 0x80000023
	tagProgramAlias = 0x8000001b

	ticksPerSecond   = 10_000_000
	secondsUntil1970 = 11_644_473_600 // from 1601
)

// windowsEntry is an open file or directory. Entries are opened relative to their
// directory, so paths of any length work, and names that only other programs can make.
type windowsEntry struct{ *os.File }

// openSource opens a directory by its path; links on the way are followed.
func openSource(path string) (sourceDir, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|windows.O_FILE_FLAG_BACKUP_SEMANTICS, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close() // this handle would keep others from renaming the directory
	return windowsEntry{f}.openDir(".")
}

// realPath returns an existing path without links. filepath.EvalSymlinks takes a junction on
// the way for a file; such a path stays as it is, and the system follows it.
func realPath(path string) (string, error) {
	real, err := filepath.EvalSymlinks(path)
	if err == nil {
		return real, nil
	}
	if _, err := os.Stat(path); err != nil {
		return "", err
	}
	return path, nil
}

func (e windowsEntry) handle() windows.Handle { return windows.Handle(e.Fd()) }

// open opens an entry of a directory, or with "." the entry itself again. Other programs
// can go on writing, renaming and deleting it.
func (e windowsEntry) open(name string, access, options uint32) (windowsEntry, error) {
	return e.create(name, access, windows.FILE_OPEN, options)
}

func (e windowsEntry) create(name string, access, disposition, options uint32) (windowsEntry, error) {
	if name == "." {
		name = ""
	}
	text, err := windows.NewNTUnicodeString(name)
	if err != nil {
		return windowsEntry{}, err
	}
	object := windows.OBJECT_ATTRIBUTES{RootDirectory: e.handle(), ObjectName: text, Attributes: windows.OBJ_CASE_INSENSITIVE}
	object.Length = uint32(unsafe.Sizeof(object))
	var h windows.Handle
	err = windows.NtCreateFile(&h, access|windows.SYNCHRONIZE|windows.FILE_READ_ATTRIBUTES, &object, new(windows.IO_STATUS_BLOCK), nil, 0,
		windows.FILE_SHARE_READ|windows.FILE_SHARE_WRITE|windows.FILE_SHARE_DELETE, disposition,
		options|windows.FILE_SYNCHRONOUS_IO_NONALERT|windows.FILE_OPEN_FOR_BACKUP_INTENT, 0, 0)
	if status, ok := errors.AsType[windows.NTStatus](err); ok {
		if status == windows.STATUS_DELETE_PENDING {
			return windowsEntry{}, os.ErrNotExist
		}
		return windowsEntry{}, explainLock(status.Errno())
	}
	return windowsEntry{os.NewFile(uintptr(h), filepath.Join(e.Name(), name))}, nil
}

// explainLock turns the errors that a file in use gives into errLocked.
func explainLock(err error) error {
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return errLocked
	}
	return err
}

func (e windowsEntry) names() ([]string, error) {
	dir, err := e.open(".", windows.FILE_LIST_DIRECTORY, windows.FILE_DIRECTORY_FILE) // reading names moves the position of a handle
	if err != nil {
		return nil, err
	}
	names, err := dir.Readdirnames(-1)
	return names, errors.Join(err, dir.Close())
}

func (e windowsEntry) lstat(name string) (meta, error) {
	if name == "." {
		return e.stat()
	}
	entry, err := e.open(name, 0, windows.FILE_OPEN_REPARSE_POINT)
	if err != nil {
		return meta{}, err
	}
	defer entry.Close()
	return entry.stat()
}

func (e windowsEntry) openDir(name string) (sourceDir, error) {
	return e.open(name, windows.FILE_LIST_DIRECTORY, windows.FILE_DIRECTORY_FILE)
}

func (e windowsEntry) openFile(name string) (sourceFile, error) {
	return e.open(name, windows.FILE_GENERIC_READ, windows.FILE_NON_DIRECTORY_FILE|windows.FILE_SEQUENTIAL_ONLY)
}

// readlink reads a symbolic link or a junction. Forward slashes let other systems follow it.
func (e windowsEntry) readlink(name string) (string, error) {
	target, err := os.Readlink(filepath.Join(e.Name(), name))
	if isGone(err) { // also what Readlink says of links that it does not know
		if _, gone := e.lstat(name); gone == nil {
			err = errors.New("is a kind of link that only its own program reads")
		}
	}
	return filepath.ToSlash(target), err
}

func (e windowsEntry) close() error { return e.Close() }

// Read implements io.Reader.
func (e windowsEntry) Read(p []byte) (int, error) {
	n, err := e.File.Read(p)
	return n, explainLock(err)
}

func (e windowsEntry) seekData(off, size int64) (start, end int64, err error) { return off, size, nil }

func (e windowsEntry) seek(off int64) error {
	_, err := e.Seek(off, io.SeekStart)
	return err
}

func (e windowsEntry) stat() (meta, error) {
	var info windows.ByHandleFileInformation
	if err := windows.GetFileInformationByHandle(e.handle(), &info); err != nil {
		return meta{}, err
	}
	var reparse struct{ attributes, tag uint32 }
	if info.FileAttributes&windows.FILE_ATTRIBUTE_REPARSE_POINT != 0 {
		if err := windows.GetFileInformationByHandleEx(e.handle(), windows.FileAttributeTagInfo, (*byte)(unsafe.Pointer(&reparse)), uint32(unsafe.Sizeof(reparse))); err != nil {
			return meta{}, err
		}
	}
	m := metaOf(&info, reparse.tag)
	if times, err := winio.GetFileBasicInfo(e.File); err == nil && times.ChangeTime != (windows.Filetime{}) { // FAT has none
		m.ctime = times.ChangeTime.Nanoseconds()
	}
	return m, nil
}

// metaOf describes an entry. The tag is that of its reparse point, or zero.
func metaOf(info *windows.ByHandleFileInformation, tag uint32) meta {
	ticks := int64(info.LastWriteTime.HighDateTime)<<32 | int64(info.LastWriteTime.LowDateTime)
	m := meta{mode: 0o755, attributes: info.FileAttributes & keptAttributes,
		mtime: ticks/ticksPerSecond - secondsUntil1970, mtimeNanos: max(ticks%ticksPerSecond, 0) * 100,
		device: uint64(info.VolumeSerialNumber), inode: uint64(info.FileIndexHigh)<<32 | uint64(info.FileIndexLow), names: uint64(max(info.NumberOfLinks, 1))}
	switch {
	case tag == tagSocket || tag == tagProgramAlias: // made by their programs
	case tag&tagIsLink != 0:
		m.kind = vaultv1.Node_SYMLINK
		m.attributes |= info.FileAttributes & windows.FILE_ATTRIBUTE_DIRECTORY
	case info.FileAttributes&windows.FILE_ATTRIBUTE_DIRECTORY != 0:
		m.kind = vaultv1.Node_DIRECTORY
	default:
		m.kind, m.mode, m.size = vaultv1.Node_FILE, 0o644, int64(info.FileSizeHigh)<<32|int64(info.FileSizeLow)
		m.remote = info.FileAttributes&remoteAttributes != 0
		if m.attributes&windows.FILE_ATTRIBUTE_READONLY != 0 {
			m.mode = 0o444
		}
	}
	return m
}
