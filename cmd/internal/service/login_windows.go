package service

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

// loginKeys is where the user's registry has runKey and approvedKey. Tests have another place.
var loginKeys = `Software\Microsoft\Windows\CurrentVersion`

const (
	runKey      = `\Run`                          // commands that run at login
	approvedKey = `\Explorer\StartupApproved\Run` // which of them are switched off under "Startup apps"
	loginValue  = "gotong"
)

// startAtLogin has Windows run a command line whenever this user logs in.
func startAtLogin(command string) error {
	key, _, err := registry.CreateKey(registry.CURRENT_USER, loginKeys+runKey, registry.SET_VALUE)
	if err == nil {
		err = errors.Join(key.SetStringValue(loginValue, command), key.Close())
	}
	if err != nil {
		return fmt.Errorf("add gotong to the startup apps: %w", err)
	}
	return deleteValue(approvedKey)
}

// removeFromLogin undoes startAtLogin.
func removeFromLogin() error { return errors.Join(deleteValue(runKey), deleteValue(approvedKey)) }

func deleteValue(below string) error {
	key, err := registry.OpenKey(registry.CURRENT_USER, loginKeys+below, registry.SET_VALUE)
	if err == nil {
		defer key.Close()
		err = key.DeleteValue(loginValue)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("change the startup apps: %w", err)
	}
	return nil
}

// startHidden starts a program that outlives this one and its terminal. It gets a console
// without a window, which its children inherit, so they open none either.
func startHidden(stderr *os.File, program string, args ...string) error {
	dir, err := os.UserHomeDir() // the current one could not be deleted or ejected
	if err != nil {
		return err
	}
	// Some terminals end all processes of their job when they close, and some let none leave it.
	for _, leave := range []uint32{windows.CREATE_BREAKAWAY_FROM_JOB, 0} {
		c := exec.Command(program, args...)
		c.Dir, c.Stderr = dir, stderr
		c.SysProcAttr = &syscall.SysProcAttr{CreationFlags: leave | windows.CREATE_NO_WINDOW | windows.BELOW_NORMAL_PRIORITY_CLASS}
		if err = c.Start(); err == nil {
			return c.Process.Release()
		}
	}
	return err
}
