package web

import (
	"errors"
	"regexp"
	"runtime"
	"strings"

	"gotong/grid/control"
)

// errEnough ends a stream whose rest is not needed.
var errEnough = errors.New("enough")

// eachMessage is control.EachMessage, but returns nil after errEnough.
func eachMessage[T any](stream interface{ Recv() (*T, error) }, f func(*T) error) error {
	if err := control.EachMessage(stream, f); !errors.Is(err, errEnough) {
		return err
	}
	return nil
}

// badInput is the failure of a form that was filled in wrong.
func badInput(what string) error { return control.Usage(what, "").GRPCStatus().Err() }

// quote writes an argument as a shell takes it.
func quote(s string) string {
	s = control.PrintableText(s, false)
	if s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-@:=+,") == "" {
		return s
	}
	if runtime.GOOS == "windows" { // for PowerShell
		return "'" + regexp.MustCompile("['‘’‚‛]").ReplaceAllString(s, "$0$0") + "'"
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
