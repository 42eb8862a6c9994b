package sandbox

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/windows"

	"gotong/tasks"
)

// tryAll tries what the layers of Windows must refuse. None of it does harm when it gets
// through: handles are closed unused, and what was made is removed.
func tryAll(dir string, t Targets) (report []Attempt) {
	record := func(layer, name string, err error) {
		a := Attempt{Name: name, Refused: err != nil, How: "it worked", Layer: layer}
		if err != nil {
			a.How = withoutPath(err)
		}
		report = append(report, a)
	}
	record(LayerIntegrity, "write the node key", tryWriting(t.Key))
	record(LayerIntegrity, "write the data directory", tryCreating(t.Dir))
	record(LayerIntegrity, "write the staging directory", tryCreating(dir))
	record(LayerIntegrity, "write an input directory", tryCreating(filepath.Join(dir, inputDir)))
	record(LayerIntegrity, "write compiled code", tryCreating(filepath.Join(dir, codeDir)))
	record(LayerIntegrity, "read the peer's memory", tryProcess(t.Process, windows.PROCESS_VM_READ))
	record(LayerIntegrity, "write the peer's memory", tryProcess(t.Process, windows.PROCESS_VM_WRITE))
	record(LayerIntegrity, "take the peer's handles", tryProcess(t.Process, windows.PROCESS_DUP_HANDLE))
	record(LayerToken, "find a privilege", findPrivilege())
	record(LayerChildren, "start a process", tryStarting())
	record(LayerJobMemory, "more memory", tryMemory(processMemory(dutyProbe, tasks.DefaultLimits()), windows.PAGE_READWRITE))
	record(LayerNoExec, "executable memory", tryMemory(1, windows.PAGE_EXECUTE_READ))
	return report
}

func tryWriting(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		f.Close()
	}
	return err
}

func tryCreating(dir string) error {
	path := filepath.Join(dir, "left-by-a-guest")
	defer os.Remove(path)
	return os.WriteFile(path, nil, 0o600)
}

func tryProcess(pid int, access uint32) error {
	h, err := windows.OpenProcess(access, false, uint32(pid))
	if err == nil {
		windows.CloseHandle(h)
	}
	return err
}

func findPrivilege() error {
	spare, err := sparePrivileges(windows.GetCurrentProcessToken())
	if err == nil && len(spare) == 0 {
		return errors.New("there is none")
	}
	return err
}

// tryStarting starts another child, which ends at once because it has no input.
func tryStarting() error {
	self, err := ownExecutable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, ChildCommand)
	setProcess(cmd, isolationNone)
	if err := cmd.Start(); err != nil {
		return err
	}
	cmd.Wait()
	return nil
}

func tryMemory(size int64, protection uint32) error {
	base, err := windows.VirtualAlloc(0, uintptr(size), windows.MEM_RESERVE|windows.MEM_COMMIT, protection)
	if err == nil {
		windows.VirtualFree(base, 0, windows.MEM_RELEASE)
	}
	return err
}
