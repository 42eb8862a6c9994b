package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// DefaultHome returns the home directory that is used when none is named:
// GOTONG_HOME, else the XDG state directory, else the platform's usual place.
func DefaultHome() (string, error) {
	if home := os.Getenv(HomeVariable); home != "" {
		return filepath.Abs(home)
	}
	if state := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(state) {
		return filepath.Join(state, "gotong"), nil
	}
	user, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("no home directory: %w; name one with --home DIR", err)
	}
	return usualHome(runtime.GOOS, user, os.Getenv("LOCALAPPDATA")), nil
}

// usualHome returns where a system keeps such data for the user with the given directory.
// Earlier versions used the place of Linux everywhere, so a home there comes first.
func usualHome(system, user, localAppData string) string {
	linux := filepath.Join(user, ".local", "state", "gotong")
	switch _, err := os.Lstat(linux); {
	case !errors.Is(err, fs.ErrNotExist):
		return linux
	case system == "darwin":
		return filepath.Join(user, "Library", "Application Support", "gotong")
	case system == "windows" && filepath.IsAbs(localAppData): // not AppData, which is copied to other machines
		return filepath.Join(localAppData, "gotong")
	case system == "windows":
		return filepath.Join(user, "AppData", "Local", "gotong")
	}
	return linux
}
