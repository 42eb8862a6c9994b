// Package child runs commands of this program as processes of their own, for the page.
package child

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"runtime"
	"strings"

	"gotong/grid/control"
	controlv1 "gotong/proto/control/v1"
)

// maxLine bounds a line that a command prints; a recovery sheet is the longest.
const maxLine = 1 << 20

// Program is this program with a home.
type Program struct{ path, home string }

// NewProgram returns this program, for commands that work with a home.
func NewProgram(home string) (Program, error) {
	path, err := os.Executable()
	return Program{path, home}, err
}

// Command returns a command that was not started. When ctx ends it is interrupted.
func (p Program) Command(ctx context.Context, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, p.path, append([]string{"--home", p.home}, args...)...)
	c.Cancel = func() error { return Interrupt(c.Process) }
	return c
}

// Interrupt ends a command as Ctrl-C does. Windows cannot send that to one process, so
// there it is killed, which is as safe.
func Interrupt(p *os.Process) error {
	if runtime.GOOS == "windows" {
		return p.Kill()
	}
	return p.Signal(os.Interrupt)
}

// Run runs a command to its end. each gets the lines that it prints.
func (p Program) Run(ctx context.Context, input string, each func(line []byte), args ...string) error {
	c := p.Command(ctx, args...)
	var failed bytes.Buffer
	c.Stdin, c.Stderr = strings.NewReader(input), &failed
	lines, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	scanner := bufio.NewScanner(lines)
	for scanner.Buffer(nil, maxLine); scanner.Scan(); {
		each(scanner.Bytes())
	}
	if err := c.Wait(); err != nil {
		return failureOf(failed.Bytes(), err)
	}
	return scanner.Err()
}

// failureOf returns what a command with --json said of its failure, in the last line.
func failureOf(said []byte, err error) error {
	lines := bytes.Split(bytes.TrimSpace(said), []byte("\n"))
	var f struct {
		Code                int
		What, Meaning, Next string
	}
	if json.Unmarshal(lines[len(lines)-1], &f) != nil || f.What == "" {
		return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: strings.TrimSpace(string(said)), Err: err}
	}
	return &control.Failure{Kind: controlv1.Kind(f.Code), What: f.What, Meaning: f.Meaning, Next: f.Next}
}
