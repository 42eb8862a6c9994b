package rules

import (
	"errors"
	"math"
	"os"
	"runtime"
	"slices"
	"time"
)

const (
	// ticksPerSecond is the unit of CPU time. It is that of /proc on every Linux.
	ticksPerSecond = 100
	// loadMemory is how fast the measured load follows the true one.
	loadMemory = 500 * time.Millisecond
	// staleCensus is the age above which two looks say nothing of now.
	staleCensus = 5 * time.Second
)

// processTable is what a system tells of its processes.
type processTable interface {
	// busyTicks returns how long all cores together were busy since the machine started,
	// or errors.ErrUnsupported.
	busyTicks() (uint64, error)
	list() (census, error)
	// isCopy reports whether two processes run the same program.
	isCopy(a, b process) bool
	// runs reports whether p is the program that a donor named.
	runs(p process, program string) bool
}

// processes watches the processes of a machine.
type processes struct {
	table processTable
	self  int   // this process
	page  int64 // bytes

	last    census
	lastAt  time.Time
	busy    uint64 // ticks of the whole machine at idleAt
	busyAt  time.Time
	load    float64 // cores, smoothed
	known   bool
	sameExe map[int]exe
}

// exe remembers whether a process is another copy of this program.
type exe struct {
	started uint64
	name    string
	same    bool
}

func newProcesses(table processTable, self int) *processes {
	return &processes{table: table, self: self, page: int64(os.Getpagesize()), sameExe: map[int]exe{}}
}

// processSummary is what one look at the processes found.
type processSummary struct {
	load      Load
	guests    int64 // bytes of memory of this process's descendants
	exclusive []string
}

// readProcesses looks at the processes. It lists them only when it has to: when the machine
// is busier than quiet cores, when everything is asked for, or when programs are
// looked for.
func (p *processes) readProcesses(now time.Time, quiet float64, all bool, programs []string) (processSummary, error) {
	bound, bounded, err := p.busyCores(now)
	if err != nil {
		return processSummary{}, err
	}
	if !all && len(programs) == 0 && bound <= quiet {
		p.last, p.load, p.known = nil, bound, bounded
		return processSummary{load: Load{Known: bounded, Cores: bound}}, nil
	}
	current, err := p.listProcesses()
	if err != nil {
		return processSummary{}, err
	}
	out := processSummary{exclusive: p.runningPrograms(current, programs)}
	below := current.descendants(p.self)
	for pid := range below {
		out.guests += current[pid].pages * p.page
	}
	if !bounded {
		bound = float64(runtime.NumCPU())
	}
	p.updateLoad(current, now, bound, func(one process) bool { return below[one.pid] || p.isOwn(one, current[p.self]) })
	out.load = Load{Known: p.known, Cores: p.load}
	return out, nil
}

// updateLoad moves the load by what was used since the last look.
func (p *processes) updateLoad(current census, now time.Time, bound float64, mine func(process) bool) {
	since := now.Sub(p.lastAt)
	if p.last != nil && since > 0 && since < staleCensus {
		used := float64(othersUsed(p.last, current, mine)) / ticksPerSecond / since.Seconds()
		// One look alone is too coarse: ticks are 10 ms.
		weight := 1 - math.Exp(-since.Seconds()/loadMemory.Seconds())
		p.load += (min(used, bound+1) - p.load) * weight
		p.known = true
	} else if !p.known {
		p.load = 0
	}
	p.last, p.lastAt = current, now
}

// busyCores returns how many cores were busy since the last call: a bound of what
// others can have used. The first call knows none.
func (p *processes) busyCores(now time.Time) (bound float64, known bool, err error) {
	busy, err := p.table.busyTicks()
	if errors.Is(err, errors.ErrUnsupported) {
		return math.Inf(1), false, nil
	}
	if err != nil {
		return 0, false, err
	}
	since, used := now.Sub(p.busyAt), subtractToZero(busy, p.busy)
	first := p.busyAt.IsZero()
	p.busy, p.busyAt = busy, now
	if first || since <= 0 {
		return 0, false, nil
	}
	return float64(used) / ticksPerSecond / since.Seconds(), true, nil
}

// listProcesses reads every process, and forgets those that have ended.
func (p *processes) listProcesses() (census, error) {
	out, err := p.table.list()
	if err != nil {
		return nil, err
	}
	for pid, e := range p.sameExe {
		if one, lives := out[pid]; !lives || one.started != e.started {
			delete(p.sameExe, pid)
		}
	}
	return out, nil
}

// isOwn reports whether a process is this program: this process or another copy
// of it.
func (p *processes) isOwn(one, self process) bool {
	if one.pid == p.self {
		return true
	}
	if known, ok := p.sameExe[one.pid]; ok && known.started == one.started && known.name == one.name {
		return known.same
	}
	same := p.table.isCopy(one, self)
	p.sameExe[one.pid] = exe{one.started, one.name, same}
	return same
}

// runningPrograms returns which of the programs run.
func (p *processes) runningPrograms(c census, programs []string) []string {
	var out []string
	for _, program := range programs {
		for _, one := range c {
			if one.pid != p.self && p.table.runs(one, program) {
				out = append(out, program)
				break
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}
