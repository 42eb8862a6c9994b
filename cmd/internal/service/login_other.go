//go:build !windows

package service

import (
	"errors"
	"os"
)

// Other systems have service managers of their own.

func startAtLogin(string) error { return errors.ErrUnsupported }

func removeFromLogin() error { return errors.ErrUnsupported }

func startHidden(*os.File, string, ...string) error { return errors.ErrUnsupported }
