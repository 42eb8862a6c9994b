package sandbox

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

// region is reserved address space; its beginning is usable memory. Only that part
// counts against the limit of the job and the memory of the machine.
type region struct {
	base      uintptr
	committed uint64
}

func newRegion(size uint64) (region, error) {
	base, err := windows.VirtualAlloc(0, uintptr(size), windows.MEM_RESERVE, windows.PAGE_NOACCESS)
	return region{base: base}, err
}

func (r *region) bytes(size uint64) []byte {
	return unsafe.Slice((*byte)(unsafe.Add(nil, r.base)), size)
}

// commit makes the first size bytes usable and returns them.
func (r *region) commit(size uint64) ([]byte, error) {
	if size > r.committed {
		_, err := windows.VirtualAlloc(r.base+uintptr(r.committed), uintptr(size-r.committed), windows.MEM_COMMIT, windows.PAGE_READWRITE)
		if err != nil {
			return nil, err
		}
		r.committed = size
	}
	return r.bytes(size), nil
}

// reset makes the first used bytes zero.
func (r *region) reset(used uint64) error {
	clear(r.bytes(min(used, clearBytes)))
	if r.committed <= clearBytes {
		return nil
	}
	rest := r.committed - clearBytes
	r.committed = clearBytes
	return windows.VirtualFree(r.base+clearBytes, uintptr(rest), windows.MEM_DECOMMIT)
}

func (r *region) release() { windows.VirtualFree(r.base, 0, windows.MEM_RELEASE) }
