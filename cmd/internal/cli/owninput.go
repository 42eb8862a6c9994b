package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"gotong/grid/textfile"
)

// ownInputs are paths that mean something else in each process: the peer would read its
// own input there.
var ownInputs = []string{"/dev/stdin", "/dev/fd/", "/proc/self/", "/proc/thread-self/"}

// isOwnInput reports whether only this process can read a path.
func isOwnInput(path string) bool {
	return slices.ContainsFunc(ownInputs, func(own string) bool { return strings.HasPrefix(path, own) })
}

// readablePath returns a path that the peer reads, made absolute.
func readablePath(path string) (string, error) {
	full, err := absolutePath(path)
	if err == nil && isOwnInput(full) {
		err = fmt.Errorf("%s is not a file on disk: to back up the output of a command, pipe it into gotong backup --stdin-name NAME", path)
	}
	return full, err
}

const (
	standardInput  = "/dev/stdin"
	maxExcludeFile = 1 << 20 // as for files that the peer reads
)

// readExcludeFiles adds the files of --exclude-file to the request. The peer reads regular
// files; the others are read here.
func (f *backupFlags) readExcludeFiles(a *app) error {
	stdin := f.filesFrom == "-" || f.filesFrom0 == "-" || f.request.StdinName != ""
	for _, name := range f.excludeFiles {
		if name == "-" {
			name = standardInput
		}
		full, err := absolutePath(name)
		if err != nil {
			return err
		}
		var text []byte
		isStdin := name == standardInput || full == standardInput // on Windows full has a drive
		if info, err := os.Stat(full); isStdin || isOwnInput(full) || err == nil && !info.Mode().IsRegular() {
			if isStdin && stdin {
				return errors.New("--exclude-file and what is backed up cannot both come from standard input")
			}
			stdin = stdin || isStdin
			if text, err = a.readExcludeFile(full, isStdin); err != nil {
				return fmt.Errorf("--exclude-file %s: %w", name, err)
			}
			full += ", read by the command" // not an existing file, so that an older peer, which would read it, refuses it
		}
		f.request.ExcludeFrom = append(f.request.ExcludeFrom, []byte(full))
		f.request.ExcludeText = append(f.request.ExcludeText, text)
	}
	return nil
}

// readExcludeFile returns the text of a file of patterns, which is never empty.
func (a *app) readExcludeFile(path string, isStdin bool) ([]byte, error) {
	from := a.stdin
	if !isStdin {
		file, err := os.Open(filepath.Clean(path))
		if err != nil {
			return nil, err
		}
		defer file.Close() // only read
		from = file
	}
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(from), maxExcludeFile+1))
	if err == nil && len(text) > maxExcludeFile {
		err = fmt.Errorf("more than %d bytes", maxExcludeFile)
	}
	return append(text, '\n'), err
}

// legacyOnce returns a function that warns once that a list is in a legacy code page.
func (a *app) legacyOnce() func(path string, err error) {
	var once sync.Once
	return func(path string, err error) {
		once.Do(func() { a.printNotice(path + ": " + err.Error()) })
	}
}

// silentInput is how long standard input may give nothing before the user is told.
const silentInput = 3 * time.Second

// watchedReader calls silent when a read takes long.
type watchedReader struct {
	io.Reader
	silent func()
}

// Read implements io.Reader.
func (r watchedReader) Read(p []byte) (int, error) {
	defer time.AfterFunc(silentInput, r.silent).Stop()
	return r.Reader.Read(p)
}

// watchedInput returns standard input as a source of tasks. It says once if it has to wait.
func (o *output) watchedInput() io.Reader {
	return watchedReader{o.stdin, sync.OnceFunc(func() {
		o.printNotice("standard input is still open: tasks start when it ends. To run without items from it, add < " + os.DevNull)
	})}
}

// printNotice prints a warning to standard error.
func (o *output) printNotice(text string) { fmt.Fprintln(o.stderr, "warning "+printable(text)) }
