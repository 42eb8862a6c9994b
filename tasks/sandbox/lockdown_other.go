//go:build !linux && !windows

package sandbox

import "syscall"

// niceLeast is the lowest priority.
const niceLeast = 19

// lockDown reports what is there: a process of its own with the lowest priority,
// which ends when its parent closes the pipe. The engine's own walls stand everywhere.
func lockDown(string, setup, []string) (layers []Layer, seal func() error) {
	return []Layer{
		{Name: LayerProcess, Active: true, Required: true},
		{Name: LayerParent, Active: true, Required: true},
		layerOf(LayerNamespaces, false, errNotHere),
		layerOf(LayerMounts, false, errNotHere),
		layerOf(LayerIdle, false, syscall.Setpriority(syscall.PRIO_PROCESS, 0, niceLeast)),
		layerOf(LayerRlimits, false, errNotHere),
		layerOf(LayerPrivileges, false, errNotHere),
		layerOf(LayerDump, false, errNotHere),
		layerOf(LayerLandlock, false, errNotHere),
		layerOf(LayerScope, false, errNotHere),
		layerOf(LayerSeccomp, false, errNotHere),
	}, func() error { return errNotHere }
}
