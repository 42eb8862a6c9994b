package rules

import (
	"strconv"
	"unsafe"

	"golang.org/x/sys/windows"
)

// restWithoutGuests is how long facts are used again. A look costs little here.
const restWithoutGuests = 0

var (
	kernel32             = windows.NewLazySystemDLL("kernel32.dll")
	getSystemPowerStatus = kernel32.NewProc("GetSystemPowerStatus")
	globalMemoryStatusEx = kernel32.NewProc("GlobalMemoryStatusEx")
)

// powerStatus is SYSTEM_POWER_STATUS.
type powerStatus struct {
	line, battery, charge, _ byte
	_                        [2]uint32
}

// Values of powerStatus.
const (
	lineOffline  = 0
	lineOnline   = 1
	batteryNone  = 128
	powerUnknown = 255
)

func (s *Sensors) power() Power {
	var status powerStatus
	if ok, _, err := getSystemPowerStatus.Call(uintptr(unsafe.Pointer(&status))); uint32(ok) == 0 {
		return Power{Detail: "unknown: " + err.Error()}
	}
	return status.power()
}

func (s powerStatus) power() Power {
	switch {
	case s.battery != powerUnknown && s.battery&batteryNone != 0:
		return Power{Known: true, Detail: "no battery"}
	case s.line == lineOnline:
		return Power{Known: true, Detail: "plugged in"}
	case s.line != lineOffline:
		return Power{Detail: "unknown to Windows"}
	case s.charge == powerUnknown:
		return Power{Known: true, Battery: true, Detail: "not plugged in"}
	}
	return Power{Known: true, Battery: true, Detail: "not plugged in" + chargeText(strconv.Itoa(int(s.charge)))}
}

func (s *Sensors) memory() Memory {
	var status struct { // MEMORYSTATUSEX
		size, _          uint32
		total, available uint64
		_                [5]uint64
	}
	status.size = uint32(unsafe.Sizeof(status))
	if ok, _, _ := globalMemoryStatusEx.Call(uintptr(unsafe.Pointer(&status))); uint32(ok) == 0 {
		return Memory{}
	}
	return Memory{Known: true, Total: int64(status.total), Available: int64(status.available)}
}
