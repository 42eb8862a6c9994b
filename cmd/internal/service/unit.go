// Package service has what a service manager needs to run a peer from now on: the file of
// a systemd unit or of a launch agent, and the commands that begin and end it. Windows
// has no service manager for users without special rights, so this package has one: the
// supervisor.
package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"gotong/grid/control"
	"gotong/grid/disk"
	controlv1 "gotong/proto/control/v1"
)

// mark is in the first line of the files that service install writes. Other files
// are never replaced or removed.
const mark = "Written by gotong service install"

// SystemUnits is the directory of the machine's own systemd units. Tests have another.
var SystemUnits = "/etc/systemd/system"

// Unit describes how a service manager runs a peer.
type Unit struct {
	Path   string     // of its file
	Active []string   // exits with 0 when the service is loaded
	Start  [][]string // after the file was written
	Again  [][]string // the same when the service is loaded already
	Stop   [][]string // ends the service and removes the file
	Remark string     // for the user, after the installation
	Log    string     // the file with what the peer logs, or the command that shows it

	// Remove, if not nil, replaces Stop for a service that is not loaded.
	Remove [][]string
	// Lingers says that the service can still be loaded when the first command of Again
	// has returned. The second must wait for that to end.
	Lingers bool

	running string // what Active prints if a service that is loaded also runs

	// Text returns the text of the file, and the part of it that names the home.
	Text func(program, home string) (text, named string, err error)
}

// UnitOf returns the unit of a system, for this user or for the machine.
func UnitOf(system string, user bool) (Unit, error) {
	switch {
	case system == "linux":
		return systemdUnit(user)
	case system == "darwin" && user:
		return launchAgent()
	case system == "windows" && user:
		return supervisorUnit()
	case system == "darwin", system == "windows":
		return Unit{}, errors.New("on macOS and Windows a peer can only be a service of a user")
	}
	return Unit{}, &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: "this command does not support the service manager of " + system, Meaning: "nothing was changed",
		Next: "make the system run this at boot: gotong --home HOME up"}
}

const maxUnitBytes = 1 << 20

// Installed returns the text of the installed file, or "" if there is none. It returns an
// error if gotong did not write the file.
func (u Unit) Installed() (string, error) {
	old, err := disk.ReadFile(u.Path, maxUnitBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if first, _, _ := strings.Cut(string(old), "\n"); !strings.Contains(first, mark) {
		return "", &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: u.Path + " exists, but gotong service install did not write it", Meaning: "nothing was changed",
			Next: "read it, and move it away if it is not needed"}
	}
	return string(old), nil
}

// State reports whether the service manager has loaded the service, and whether that runs.
func (u Unit) State(ctx context.Context) (loaded, running bool) {
	said, err := exec.CommandContext(ctx, u.Active[0], u.Active[1:]...).Output()
	return err == nil, err == nil && strings.Contains(string(said), u.running)
}

// goCache matches the temporary programs of go run.
var goCache = regexp.MustCompile(`[/\\](go-build[0-9]*[/\\]|[0-9a-f]{64}-d[/\\][^/\\]*$)`)

// Program returns the path of this program. A temporary program is an error.
func Program() (string, error) {
	path, err := os.Executable()
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return "", fmt.Errorf("the path of this program: %w", err)
	}
	if err := checkProgram(path); err != nil {
		return "", err
	}
	return path, CheckPath(path)
}

func checkProgram(path string) error {
	if !goCache.MatchString(path) {
		return nil
	}
	return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: "this program is temporary, made by the go command: " + path, Meaning: "nothing was changed; a service would fail once the program is deleted",
		Next: "go install ./cmd/gotong, then run gotong service install with the installed program"}
}

// CheckPath refuses paths that a line of a unit cannot contain.
func CheckPath(path string) error {
	if utf8.ValidString(path) && !strings.ContainsFunc(path, unicode.IsControl) {
		return nil
	}
	return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: fmt.Sprintf("a service cannot use the path %q", path), Meaning: "nothing was changed", Next: "rename it: use UTF-8 without control characters"}
}
