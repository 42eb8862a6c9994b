package rules

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// maxProcName is what the kernel keeps of a program's name.
const maxProcName = 15

// procfs is the processTable of Linux.
type procfs struct{ root string }

func (p procfs) busyTicks() (uint64, error) {
	text, err := os.ReadFile(filepath.Join(p.root, "stat"))
	if err != nil {
		return 0, err
	}
	return parseBusy(text)
}

// parseBusy reads the ticks that all cores were busy from /proc/stat.
func parseBusy(text []byte) (uint64, error) {
	line, _, _ := bytes.Cut(text, []byte("\n"))
	fields := strings.Fields(string(line))
	// cpu user nice system idle iowait irq softirq steal …
	if len(fields) < 8 || fields[0] != "cpu" {
		return 0, fmt.Errorf("no line cpu in /proc/stat")
	}
	var busy uint64
	for _, i := range []int{1, 2, 3, 6, 7} {
		n, err := strconv.ParseUint(fields[i], 10, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/stat: %w", err)
		}
		busy += n
	}
	return busy, nil
}

func (p procfs) list() (census, error) {
	dir, err := os.Open(p.root)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, err
	}
	out := make(census, len(names))
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err != nil || pid <= 0 {
			continue
		}
		line, err := os.ReadFile(filepath.Join(p.root, name, "stat"))
		if err != nil {
			continue // it has ended
		}
		if one, err := parseStat(line); err == nil {
			out[one.pid] = one
		}
	}
	return out, nil
}

func (p procfs) isCopy(a, b process) bool {
	other, err := os.Stat(filepath.Join(p.root, strconv.Itoa(a.pid), "exe"))
	if err != nil {
		return false
	}
	own, err := os.Stat(filepath.Join(p.root, strconv.Itoa(b.pid), "exe"))
	return err == nil && os.SameFile(own, other)
}

func (procfs) runs(p process, program string) bool {
	return p.name == program[:min(len(program), maxProcName)]
}
