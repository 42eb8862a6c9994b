package notify

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

// maxOutput is how many bytes of what a failed program says are repeated.
const maxOutput = 400

// command is a program that gets the text as its first argument.
type command string

func (c command) check() error {
	info, err := os.Stat(string(c))
	switch {
	case err != nil:
		return err
	case info.IsDir(), runtime.GOOS != "windows" && info.Mode()&0o111 == 0:
		return fmt.Errorf("%s cannot be run: it is no program", string(c))
	}
	return nil
}

func (c command) send(ctx context.Context, m Message) error {
	return runProgram(exec.CommandContext(ctx, string(c), c.argument(runtime.GOOS, m.Text())))
}

// batchEscapes replaces what cmd.exe would take for a command or a variable.
var batchEscapes = strings.NewReplacer(`"`, "'", "%", " percent", "&", "+", "|", "/", "<", "[", ">", "]", "(", "[", ")", "]", "^", " ", "!", ".", "\r", " ", "\n", " ")

// argument returns a text as the program gets it. Windows gives the arguments of a batch
// file to cmd.exe, and a text can have names that other members chose.
func (c command) argument(system, text string) string {
	if system == "windows" && !strings.EqualFold(filepath.Ext(string(c)), ".exe") {
		return batchEscapes.Replace(text)
	}
	return text
}

// runProgram runs a program to its end. The error has the beginning of what it wrote to
// its standard error.
func runProgram(program *exec.Cmd) error {
	said := &firstBytes{max: maxOutput}
	program.Stderr = said
	program.WaitDelay = time.Second // what it leaves running may hold its standard error
	err := program.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	if text := clean(string(said.data)); text != "" {
		return fmt.Errorf("%w: %s", err, text)
	}
	return err
}

// firstBytes keeps the beginning of what is written.
type firstBytes struct {
	data []byte
	max  int
}

// Write implements io.Writer. It never fails.
func (f *firstBytes) Write(p []byte) (int, error) {
	f.data = append(f.data, p[:min(len(p), f.max-len(f.data))]...)
	return len(p), nil
}
