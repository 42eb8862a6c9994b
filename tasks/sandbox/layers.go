package sandbox

import (
	"fmt"
	"strings"

	"gotong/tasks"
)

// Layer is one wall around a guest.
type Layer struct {
	Name     string
	Active   bool
	Required bool   // on this system; without it no guest runs
	Why      string // why it is not active, in words
}

// StaticBuild is what Layer.Why says of a program that needs shared libraries.
const StaticBuild = "build it with CGO_ENABLED=0"

// The names of the layers, in the order in which they are applied.
const (
	LayerProcess    = "process"        // own process and process group, killed at the time limit
	LayerParent     = "parent death"   // ends with its parent
	LayerNamespaces = "namespaces"     // users, network and System V objects of its own
	LayerMounts     = "mounts"         // a root directory and processes of its own
	LayerCgroup     = "cgroup"         // memory, processes and weight kept by the kernel for the group
	LayerIdle       = "idle class"     // runs only when nothing else wants the processor
	LayerRlimits    = "rlimits"        // data, file size, open files, no core dump
	LayerPrivileges = "no new privs"   // and no capability
	LayerDump       = "no dump"        // others of the same user cannot look into it
	LayerLandlock   = "landlock"       // sees three directories
	LayerScope      = "landlock scope" // no network and no signals to others, once more
	LayerSeccomp    = "seccomp"        // a short list of system calls
	LayerNoExec     = "no new code"    // no executable memory after compilation
)

// The names of the layers that only Windows reports.
const (
	LayerJob       = "job object"     // killed by the system when the peer ends
	LayerJobMemory = "memory limit"   // of the whole process, kept by the system
	LayerChildren  = "one process"    // starts no process
	LayerDesktop   = "desktop limits" // no clipboard, no windows of others, no logging off
	LayerToken     = "no privileges"  // its token has none but that of passing through directories
	LayerIntegrity = "low integrity"  // changes no ordinary file of the user, opens no ordinary process
	LayerLibraries = "DLL policy"     // no library from the network, none that it wrote itself
	LayerPrivacy   = "privacy"        // reads no files of the user and has no network; never active
)

// checkLayers returns an error that names every required layer that is missing.
func checkLayers(layers []Layer) error {
	var missing []string
	for _, l := range layers {
		if l.Required && !l.Active {
			missing = append(missing, fmt.Sprintf("%s: %s", l.Name, l.Why))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", tasks.ErrSandbox, strings.Join(missing, "; "))
}

// layerOf describes a layer by the error of applying it.
func layerOf(name string, required bool, err error) Layer {
	l := Layer{Name: name, Active: err == nil, Required: required}
	if err != nil {
		l.Why = err.Error()
	}
	return l
}
