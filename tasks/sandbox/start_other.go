//go:build !linux

package sandbox

import (
	"errors"
	"os"
)

// This file has the steps of a start that only Linux needs.

// isolationRefused is not called: no child is started in namespaces here.
func isolationRefused(err error) string { return err.Error() }

// namespacesOf is empty: there are none.
func namespacesOf() string { return "" }

// onMainThread matters only where the end of a thread does.
func onMainThread() bool { return false }

func ownExecutable() (string, error) { return os.Executable() }

// sealRequired says that guests run without LayerNoExec.
const sealRequired = false

var errNotHere = errors.New("not available on this system")

// firstStage has nothing to give up here; the second stage follows in the same
// process.
func firstStage(bool, ...string) error { return nil }
