package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"

	vaultv1 "gotong/proto/vault/v1"
)

// finishFile sets the metadata of a file that is written.
func finishFile(f, dir *os.File, name string, node *vaultv1.Node) error {
	// A handle that wrote would set the time again when it closes, unless it was given one.
	// That of a file which was only compared may not do so, and need not.
	_ = winio.SetFileBasicInfo(f, &winio.FileBasicInfo{LastWriteTime: fileTimeOf(node)})
	return finishSpecial(dir, name, node)
}

// finishDir sets the metadata of a directory whose entries are all there.
func finishDir(f *os.File, node *vaultv1.Node) error { return finishSpecial(f, ".", node) }

// finishSpecial sets the metadata of an entry, by name and without following it.
func finishSpecial(dir *os.File, name string, node *vaultv1.Node) error {
	entry, err := windowsEntry{dir}.open(name, windows.FILE_WRITE_ATTRIBUTES, windows.FILE_OPEN_REPARSE_POINT)
	if err != nil {
		return err
	}
	defer entry.Close()
	info, err := winio.GetFileBasicInfo(entry.File)
	if err != nil {
		return err
	}
	others := info.FileAttributes &^ keptAttributes
	if info.FileAttributes&windows.FILE_ATTRIBUTE_READONLY != 0 { // which forbids writing streams
		err = winio.SetFileBasicInfo(entry.File, &winio.FileBasicInfo{FileAttributes: others | windows.FILE_ATTRIBUTE_NORMAL})
	}
	err = errors.Join(err, entry.setStreams(node))
	return errors.Join(err, winio.SetFileBasicInfo(entry.File,
		&winio.FileBasicInfo{LastWriteTime: fileTimeOf(node), FileAttributes: others | attributesOf(node) | windows.FILE_ATTRIBUTE_NORMAL}))
}

func fileTimeOf(node *vaultv1.Node) windows.Filetime {
	ticks := max((node.Mtime+secondsUntil1970)*ticksPerSecond+int64(node.MtimeNanos/100), 1)
	return windows.Filetime{LowDateTime: uint32(ticks), HighDateTime: uint32(ticks >> 32)}
}

// attributesOf returns the attributes that a restore gives an entry.
func attributesOf(node *vaultv1.Node) uint32 {
	if node.Type == vaultv1.Node_FILE && node.Mode&0o200 == 0 {
		return node.Attributes&keptAttributes | windows.FILE_ATTRIBUTE_READONLY
	}
	return node.Attributes & keptAttributes
}

// makeLink makes the link of a node under a name. A link to a directory on a drive becomes
// a junction, which every user may make.
func makeLink(dir *os.File, root *os.Root, name string, node *vaultv1.Node) error {
	target := filepath.FromSlash(string(node.Target))
	toDir := node.Attributes&windows.FILE_ATTRIBUTE_DIRECTORY != 0
	var err error
	if toDir && filepath.IsAbs(target) && len(filepath.VolumeName(target)) == len("C:") {
		err = makeJunction(dir, root, name, target)
	} else {
		err = makeSymlink(filepath.Join(root.Name(), name), target, toDir)
	}
	if _, missing := lstatIn(dir, name); err == nil && missing != nil {
		err = windows.ERROR_NOT_SUPPORTED
	}
	if errors.Is(err, windows.ERROR_PRIVILEGE_NOT_HELD) {
		err = errors.New("turn on Developer Mode in the settings of Windows to allow it")
	}
	if err != nil {
		return fmt.Errorf("cannot make a link to %s: %w", target, err)
	}
	return nil
}

func makeSymlink(path, target string, toDir bool) error {
	if !toDir {
		return errors.Unwrap(os.Symlink(target, path)) // which looks what the target is
	}
	const withoutPrivilege = 2
	from, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return err
	}
	to, err := windows.UTF16PtrFromString(target)
	if err != nil {
		return err
	}
	return windows.CreateSymbolicLink(from, to, windows.SYMBOLIC_LINK_FLAG_DIRECTORY|withoutPrivilege)
}

func makeJunction(dir *os.File, root *os.Root, name, target string) error {
	entry, err := windowsEntry{dir}.create(name, windows.FILE_GENERIC_WRITE, windows.FILE_CREATE, windows.FILE_DIRECTORY_FILE)
	if err != nil {
		return err
	}
	point := winio.EncodeReparsePoint(&winio.ReparsePoint{Target: target, IsMountPoint: true})
	err = windows.DeviceIoControl(entry.handle(), windows.FSCTL_SET_REPARSE_POINT, &point[0], uint32(len(point)), nil, 0, new(uint32), nil)
	if err = errors.Join(err, entry.Close()); err != nil {
		return errors.Join(err, root.Remove(name))
	}
	return nil
}

// renameOver gives an entry its name, and replaces what has it, also a read-only file
// or a link to a directory.
func renameOver(root *os.Root, temporary, name string) error {
	err := root.Rename(temporary, name)
	if !errors.Is(err, fs.ErrPermission) {
		return explainLock(err)
	}
	old, unknown := root.Lstat(name)
	switch {
	case explainLock(unknown) == errLocked:
		return errLocked
	case unknown != nil || old.IsDir():
		return err
	case isLink(root, name):
		if err = root.Remove(name); err == nil {
			err = root.Rename(temporary, name)
		}
	case old.Mode()&0o200 == 0 && root.Chmod(name, 0o600) == nil:
		if err = root.Rename(temporary, name); err != nil {
			err = errors.Join(err, root.Chmod(name, 0o400))
		}
	default:
		err = fmt.Errorf("%w, or is protected", errLocked)
	}
	return err
}

// canOwn is true: restored entries belong to the user, with the rights of their directory.
func canOwn(*vaultv1.Node) bool { return true }

// sameRights reports whether an entry has the attributes that a restore would give it.
func sameRights(have meta, node *vaultv1.Node) bool { return have.attributes == attributesOf(node) }

func sameOwner(meta, *vaultv1.Node) bool { return true }

// lstatIn tells about an entry of an open directory, or about "." itself.
func lstatIn(dir *os.File, name string) (meta, error) { return windowsEntry{dir}.lstat(name) }

// sourceOf reads an open file as a backup does. The file stays the caller's.
func sourceOf(f *os.File) sourceFile { return windowsEntry{f} }
