package sandbox

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	kernel32            = windows.NewLazySystemDLL("kernel32.dll")
	setMitigationPolicy = kernel32.NewProc("SetProcessMitigationPolicy")
	getMitigationPolicy = kernel32.NewProc("GetProcessMitigationPolicy")
)

// Values of PROCESS_MITIGATION_POLICY, each followed by its flags.
const (
	policyDynamicCode   = 2
	prohibitDynamicCode = 1

	policyImageLoad  = 10
	noRemoteImages   = 1
	noLowLabelImages = 2
)

// lockDown drops the rights that a process can drop itself, and reports these layers.
// LayerNoExec is left to seal, to be called after compilation. dir is the staging
// directory. The layers in without are left out; only a child that probes leaves out any.
func lockDown(dir string, s setup, without []string) (layers []Layer, seal func() error) {
	layers = []Layer{
		{Name: LayerProcess, Active: true, Required: true},
		{Name: LayerParent, Active: true, Required: true}, // it ends when the pipe is closed
	}
	apply := func(name string, layer func() error) {
		if slices.Contains(without, name) {
			layers = append(layers, Layer{Name: name, Why: leftOut})
			return
		}
		layers = append(layers, layerOf(name, false, layer()))
	}
	writable := outputDir
	if s.Duty == dutyCompile {
		writable = codeDir
	}
	apply(LayerIdle, lowerPriority)
	apply(LayerLibraries, func() error { return setPolicy(policyImageLoad, noRemoteImages|noLowLabelImages) })
	apply(LayerToken, removePrivileges)
	apply(LayerIntegrity, func() error { return lowerIntegrity(filepath.Join(dir, writable)) })
	layers = append(layers, Layer{Name: LayerPrivacy, Why: "on Windows only the WASM engine keeps a task from reading your files and using the network"})
	return layers, func() error { return setPolicy(policyDynamicCode, prohibitDynamicCode) }
}

// confirm returns an error unless a setting was read back as it was set. Some systems,
// such as Wine, accept settings that they ignore.
func confirm(readBack bool) error {
	if !readBack {
		return errors.New("this system accepts the setting but does not apply it")
	}
	return nil
}

// lowerPriority sets the lowest priority for the disk and the processor.
// The system's background mode is not used: it also shrinks the
// working set to a few megabytes.
func lowerPriority() error {
	var veryLow uint32
	windows.NtSetInformationProcess(windows.CurrentProcess(), windows.ProcessIoPriority, unsafe.Pointer(&veryLow), uint32(unsafe.Sizeof(veryLow)))
	if err := windows.SetPriorityClass(windows.CurrentProcess(), windows.IDLE_PRIORITY_CLASS); err != nil {
		return err
	}
	class, err := windows.GetPriorityClass(windows.CurrentProcess())
	return confirm(err == nil && class == windows.IDLE_PRIORITY_CLASS)
}

// setPolicy turns on flags of a mitigation policy, for the rest of this process's life.
func setPolicy(policy uintptr, flags uint32) error {
	if setMitigationPolicy.Find() != nil || getMitigationPolicy.Find() != nil {
		return errNotHere
	}
	want := policyFlags(policy) | flags // flags that an administrator set cannot be cleared
	if ok, _, err := setMitigationPolicy.Call(policy, uintptr(unsafe.Pointer(&want)), unsafe.Sizeof(want)); uint32(ok) == 0 {
		return fmt.Errorf("set mitigation policy: %w", err)
	}
	return confirm(policyFlags(policy)&flags == flags)
}

// policyFlags returns the flags of a mitigation policy, or 0 if they cannot be read.
func policyFlags(policy uintptr) (flags uint32) {
	getMitigationPolicy.Call(uintptr(windows.CurrentProcess()), policy, uintptr(unsafe.Pointer(&flags)), unsafe.Sizeof(flags))
	return flags
}
