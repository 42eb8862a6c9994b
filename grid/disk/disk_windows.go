package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

// Lock takes the exclusive lock of an open file without waiting; ErrLocked when
// it is taken. Closing the file or the end of the process gives it back.
func Lock(f *os.File) error {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, new(windows.Overlapped))
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return err
}

// Free returns the bytes that this user may still write below dir.
func Free(dir string) (uint64, error) {
	path, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return 0, err
	}
	var free uint64
	if err := windows.GetDiskFreeSpaceEx(path, &free, nil, nil); err != nil {
		return 0, err
	}
	return free, nil
}

// IsFull reports whether err says that the disk or the user's quota of it is
// used up.
func IsFull(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL) ||
		errors.Is(err, windows.ERROR_DISK_QUOTA_EXCEEDED)
}

// SyncOpenDir does nothing: Windows cannot sync a directory, and NTFS journals
// what happens to its entries.
func SyncOpenDir(*os.File) error { return nil }

// IsOutOfFiles reports whether err says that too many files are open.
func IsOutOfFiles(err error) bool {
	return errors.Is(err, windows.ERROR_TOO_MANY_OPEN_FILES) || errors.Is(err, windows.WSAEMFILE)
}

// isAboutContent reports whether a number is one that Windows has for EIO, ENOTDIR or EISDIR.
func isAboutContent(number windows.Errno) bool {
	switch number {
	case windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT, windows.ERROR_FILE_CORRUPT,
		windows.ERROR_DIRECTORY, windows.ERROR_INVALID_FUNCTION: // the last is for reading a directory as a file
		return true
	}
	return false
}

// longestPause bounds the pauses of retryWhileOpen, in milliseconds. Together they take
// twice as long.
const longestPause = 1024

// retryWhileOpen calls try again as long as it fails as it does for a file that is open
// elsewhere. It returns the last error.
func retryWhileOpen(try func() error) error {
	for pause := uint32(1); ; pause *= 2 {
		err := try()
		if pause > longestPause || !errors.Is(err, windows.ERROR_SHARING_VIOLATION) && !errors.Is(err, windows.ERROR_ACCESS_DENIED) {
			return err
		}
		windows.SleepEx(pause, false) // other processes do not go by a simulated clock
	}
}
