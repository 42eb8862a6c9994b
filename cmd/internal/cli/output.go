package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/term"

	"gotong/cmd/internal/screen"
	"gotong/grid/control"
	"gotong/grid/disk"
)

// printJSON writes one document on one line.
func (o *output) printJSON(document any) error {
	encoder := json.NewEncoder(o.stdout)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(document)
}

// printTable writes aligned columns to standard output.
func (o *output) printTable(header string, rows func(w io.Writer)) error {
	return writeTable(o.stdout, header, rows)
}

func writeTable(to io.Writer, header string, rows func(w io.Writer)) error {
	columns, _ := screen.Size(to)
	return screen.WriteTable(to, columns, header, rows)
}

// tell writes sentences for people. On a terminal lines break between words.
func tell(to io.Writer, format string, args ...any) {
	var text strings.Builder
	for line := range strings.Lines(fmt.Sprintf(format, args...)) {
		line, end := strings.CutSuffix(line, "\n")
		text.WriteString(fitText(to, line, ""))
		if end {
			text.WriteByte('\n')
		}
	}
	_, _ = io.WriteString(to, text.String()) // a closed terminal or pipe reads nothing
}

// tellUnder writes a text behind a label. On a terminal its other lines begin below the
// first.
func tellUnder(to io.Writer, label, text string) {
	indent := strings.Repeat(" ", len(label))
	text = fitText(to, indent+text, indent)
	_, _ = io.WriteString(to, label+text[len(indent):]+"\n") // as in tell
}

// fitText breaks a line for people between words where a terminal ends. It returns it as it
// is for other streams.
func fitText(to io.Writer, text, indent string) string {
	columns, _ := screen.Size(to)
	return screen.Fill(text, columns, indent)
}

// printable escapes characters that could control a terminal: control characters, bytes
// that are not UTF-8, and characters that change the direction of text.
func printable(s string) string {
	return control.PrintableText(s, false)
}

// printableLines is like printable, but keeps line breaks.
func printableLines(s string) string {
	return control.PrintableText(s, true)
}

func bytesText(n uint64) string { return humanize.Bytes(n) }

// rateText returns the rate of n bytes in d, per second.
func rateText(n uint64, d time.Duration) string {
	if d <= 0 {
		return "-"
	}
	return humanize.Bytes(uint64(float64(n)/d.Seconds())) + "/s"
}

func countText(n uint64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return humanize.Comma(int64(n)) + " " + many
}

// isTerminal reports whether a stream is a terminal.
func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func absolutePath(path string) (string, error) {
	if path == "" { // probably an unset shell variable, not this directory
		return "", errors.New("a path is empty")
	}
	if runtime.GOOS == "windows" {
		// Its shells leave ~ alone, and the backslash at the end of "C:\My Files\" keeps the quote.
		var err error
		if path, err = disk.ExpandHome(strings.TrimSuffix(path, `"`)); err != nil {
			return "", err
		}
		if path == filepath.VolumeName(path) { // "D:" is the drive, not a directory in which one was last
			path += `\`
		}
	}
	full, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return full, nil
}
