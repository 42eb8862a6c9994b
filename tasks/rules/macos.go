package rules

import (
	"errors"
	"regexp"
	"strconv"
	"time"
)

// This file reads what programs of macOS print. It is built everywhere, so that it is
// tested everywhere.

var (
	ioregIdle   = regexp.MustCompile(`"HIDIdleTime" = (\d+)`)
	pmsetSource = regexp.MustCompile(`drawing from '(AC|Battery|UPS) Power'(?:[^%]*\s(\d+)%)?`)
	psLine      = regexp.MustCompile(`(?m)^ *(\d+) +(\d+) +(-?\d+) +(\d+) +(\d+):(\d\d)\.(\d\d) +(.*?) *$`)
)

// parseIoreg returns the time since the last input, from the entry IOHIDSystem.
func parseIoreg(text string) (time.Duration, error) {
	found := ioregIdle.FindStringSubmatch(text)
	if found == nil {
		return 0, errors.New("ioreg shows no HIDIdleTime")
	}
	return time.ParseDuration(found[1] + "ns")
}

// parsePmset reads the output of pmset -g batt.
func parsePmset(text string) Power {
	found := pmsetSource.FindStringSubmatch(text)
	switch {
	case found == nil:
		return Power{Detail: "unknown: pmset names no source of power"}
	case found[1] == "AC":
		return Power{Known: true, Detail: "plugged in"}
	}
	return Power{Known: true, Battery: true, Detail: "not plugged in" + chargeText(found[2])}
}

// parsePS reads the output of ps -o pid,ppid,nice,rss,time,comm. Memory is in KiB there,
// and time in minutes, seconds and ticks.
func parsePS(text string, pageBytes int64) (census, error) {
	out := census{}
	for _, found := range psLine.FindAllStringSubmatch(text, -1) {
		number := func(i int) int64 {
			n, _ := strconv.ParseInt(found[i], 10, 32) // the largest number if it is too long
			return n
		}
		p := process{
			pid: int(number(1)), parent: int(number(2)), nice: int(number(3)), pages: number(4) << 10 / pageBytes,
			own: uint64((number(5)*60+number(6))*ticksPerSecond + number(7)), name: found[8],
		}
		out[p.pid] = p
	}
	if len(out) == 0 {
		return nil, errors.New("ps lists no process")
	}
	return out, nil
}
