package rules

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// restWithoutGuests is how long facts are used again while no guest exists, because
	// a look starts three programs. It is below staleCensus.
	restWithoutGuests = 4 * time.Second
	// toolWall is how long a program of the system may take to answer.
	toolWall = 2 * time.Second
)

// runTool returns what a program of the system prints, and the number that it had.
func runTool(path string, args ...string) (text string, pid int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), toolWall)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = []string{"LC_CTYPE=UTF-8"} // and numbers as in the C locale
	out, err := cmd.Output()
	if err != nil {
		return "", 0, fmt.Errorf("run %s: %w", path, err)
	}
	return string(out), cmd.Process.Pid, nil
}

func systemSource() source {
	return func() (inputTime, error) {
		text, _, err := runTool("/usr/sbin/ioreg", "-r", "-d", "1", "-c", "IOHIDSystem")
		if err != nil {
			return inputTime{}, err
		}
		idle, err := parseIoreg(text)
		return inputTime{at: time.Now().Add(-idle), source: "keyboard and mouse"}, err
	}
}

func (s *Sensors) power() Power {
	text, _, err := runTool("/usr/bin/pmset", "-g", "batt")
	if err != nil {
		return Power{Detail: "unknown: " + err.Error()}
	}
	return parsePmset(text)
}

func (s *Sensors) memory() Memory {
	total, totalErr := unix.SysctlUint64("hw.memsize")
	free, freeErr := unix.SysctlUint32("kern.memorystatus_level") // in percent
	if totalErr != nil || freeErr != nil {
		return Memory{}
	}
	return Memory{Known: true, Total: int64(total), Available: int64(Share(free).Of(float64(total)))}
}

// psTable is the processTable of macOS.
type psTable struct{}

func systemProcesses(SensorsConfig) processTable { return psTable{} }

func (psTable) busyTicks() (uint64, error) { return 0, errors.ErrUnsupported }

func (psTable) list() (census, error) {
	text, pid, err := runTool("/bin/ps", "-axcww", "-o", "pid,ppid,nice,rss,time,comm")
	if err != nil {
		return nil, err
	}
	all, err := parsePS(text, int64(os.Getpagesize()))
	delete(all, pid) // a child of the peer, but no guest
	return all, err
}

func (psTable) isCopy(a, b process) bool { return a.name == b.name }

func (psTable) runs(p process, program string) bool { return strings.EqualFold(p.name, program) }
