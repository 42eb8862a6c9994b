package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"gotong/grid/disk"
)

// SupervisorCommand is the hidden command that is on Windows what systemctl is on Linux.
const SupervisorCommand = "supervisor"

// supervisor is the directory of the service on Windows. It is outside of the home, which
// can be on a disk that is not connected at login.
type supervisor string

// Its files, next to the log.
const (
	unitName    = "service.txt" // names the home
	programName = "gotong.exe"  // a copy: a program that runs cannot be replaced by an update
	lockName    = "lock"        // held while the supervisor runs
	stopName    = "stop"        // asks it to end
)

// homeKey stands before the home in the file of the unit.
const homeKey = "\nhome="

func findSupervisor() (supervisor, error) {
	dir, err := os.UserCacheDir() // %LOCALAPPDATA%
	return supervisor(filepath.Join(dir, "gotong-service")), err
}

func (s supervisor) path(name string) string { return filepath.Join(string(s), name) }

func supervisorUnit() (Unit, error) {
	s, err := findSupervisor()
	if err != nil {
		return Unit{}, err
	}
	program, err := os.Executable()
	if err != nil {
		return Unit{}, err
	}
	to := func(verb string) []string { return []string{program, SupervisorCommand, verb} }
	return Unit{
		Path: s.path(unitName), Log: s.path(logName), Remark: "It runs while you are logged in",
		Active: to("is-active"),
		Start:  [][]string{to("enable"), to("start")},
		Again:  [][]string{to("stop"), to("enable"), to("start")},
		Stop:   [][]string{to("stop"), to("remove")},
		Text:   supervisorText,
	}, nil
}

func supervisorText(_, home string) (text, named string, err error) {
	named = homeKey + home + "\n"
	return "# " + mark + ", which writes it again; gotong service uninstall removes it.\n" +
		"# At login Windows starts the copy of gotong next to this file, which runs the peer of this home." + named, named, nil
}

// SupervisorMain runs SupervisorCommand with its arguments, and returns the exit code.
func SupervisorMain(args []string) int {
	s, err := findSupervisor()
	if err == nil {
		err = s.obey(strings.Join(args, " "))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func (s supervisor) obey(verb string) error {
	switch verb {
	case "enable":
		return s.enable()
	case "start":
		return s.start()
	case "run":
		return s.run(context.Background())
	case "stop":
		return s.stop()
	case "remove":
		return s.remove()
	case "is-active":
		if s.isActive() {
			return nil
		}
		return errors.New("the service is not running")
	}
	return errors.New("this command is internal; try: gotong service --help")
}

// lock takes the lock of the supervisor until the caller closes the result.
func (s supervisor) lock() (io.Closer, error) {
	f, err := os.OpenFile(s.path(lockName), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := disk.Lock(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// awaitLock is like lock, but waits for it.
func (s supervisor) awaitLock(patience time.Duration) (io.Closer, error) {
	for end := time.Now().Add(patience); ; time.Sleep(lookEvery / 10) {
		if held, err := s.lock(); !errors.Is(err, disk.ErrLocked) || time.Now().After(end) {
			return held, err
		}
	}
}

func (s supervisor) isActive() bool {
	held, err := s.lock()
	if err == nil {
		held.Close()
	}
	return errors.Is(err, disk.ErrLocked)
}

// enable copies this program, and has the copy started at each login.
func (s supervisor) enable() error {
	own, err := os.Executable()
	if err != nil {
		return err
	}
	program, err := os.ReadFile(own)
	if err != nil {
		return err
	}
	copied := s.path(programName)
	if old, err := os.ReadFile(copied); err != nil || !bytes.Equal(old, program) {
		if err := errors.Join(disk.RemoveTemps(copied), disk.WriteFile(copied, program, 0o700)); err != nil {
			return err
		}
	}
	return startAtLogin(`"` + copied + `" ` + SupervisorCommand + " start")
}

// start starts the supervisor without a window, and returns when it has started the peer.
func (s supervisor) start() error {
	if s.isActive() {
		return nil
	}
	from, to, err := os.Pipe()
	if err != nil {
		return err
	}
	defer from.Close()
	if err := errors.Join(startHidden(to, s.path(programName), SupervisorCommand, "run"), to.Close()); err != nil {
		return err
	}
	said, err := io.ReadAll(from) // run closes its end, or says why it fails
	if len(said) > 0 {
		return errors.New(strings.TrimSpace(string(said)))
	}
	return err
}

// stop returns when the supervisor and its peer have ended.
func (s supervisor) stop() error {
	if err := os.WriteFile(s.path(stopName), nil, 0o600); err != nil {
		return err
	}
	held, err := s.awaitLock(2 * stopPatience)
	if err != nil {
		return fmt.Errorf("stop the service: %s: %w", s.path(lockName), err)
	}
	return held.Close()
}

// remove undoes the installation. The unit goes last, so that it can be tried again.
func (s supervisor) remove() error {
	if err := removeFromLogin(); err != nil {
		return err
	}
	for _, name := range []string{programName, logName, logName + olderLog, stopName, lockName} {
		_ = disk.Remove(s.path(name)) // this might be that program; nothing starts it again
	}
	if err := disk.Remove(s.path(unitName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_ = os.Remove(string(s)) // unless something is left in it
	return nil
}
