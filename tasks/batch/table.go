package batch

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"gotong/grid/textfile"
)

// cellEnd is between the cells of a row that a source gives as one value. No argument can
// contain it.
const cellEnd = "\x00"

// plainSeparator matches separators that would split at every letter or blank, or never, as
// regular expressions.
var plainSeparator = regexp.MustCompile(`^( *\|+ *|[.^$])$`)

// SetColumns makes the plan split items at a separator, which is a regular expression and
// may be empty. With asCSV items are rows of a table, whose cells may be in quotes; then
// the separator is one character, or empty to take that of the first line.
func (p *Plan) SetColumns(separator string, asCSV bool) (err error) {
	p.csv = asCSV
	if asCSV && p.Null {
		return syntaxError("the rows of a table do not end with NUL bytes")
	}
	if separator == "" {
		return nil
	}
	if plainSeparator.MatchString(separator) {
		separator = regexp.QuoteMeta(separator)
	}
	if p.Columns, err = regexp.Compile(separator); err != nil || !asCSV {
		return err
	}
	text, whole := p.Columns.LiteralPrefix()
	if !whole || utf8.RuneCountInString(text) != 1 {
		return syntaxError("the cells of a table are separated by one character, not by %q", separator)
	}
	p.comma, _ = utf8.DecodeRuneInString(text)
	return nil
}

var quotedCell = regexp.MustCompile(`"[^"]*("|$)`)

// separatorOf returns what separates the cells of a line. Where spreadsheets write
// semicolons, numbers have commas.
func separatorOf(line string) rune {
	line = quotedCell.ReplaceAllString(line, "")
	for _, c := range "\t;" {
		if strings.ContainsRune(line, c) {
			return c
		}
	}
	return ','
}

// rowReader returns a function that gives the rows of a table, then io.EOF. Rows without
// any text are left out. The name is for messages.
func (r *reader) rowReader(f io.Reader, name string) func() (string, error) {
	const most = 2 * MaxValueBytes // with what is read ahead
	limited := &io.LimitedReader{R: textfile.NewReader(f), N: most}
	rest := bufio.NewReader(limited)
	var first string
	var failed error
	for failed == nil && strings.TrimSpace(first) == "" {
		var line string
		line, failed = rest.ReadString('\n')
		first += line
	}
	comma := cmp.Or(r.plan.comma, separatorOf(first))
	if named, ok := strings.CutPrefix(first, "sep="); ok && len(named) == len(";\n") { // as Excel reads it
		comma, first = rune(named[0]), "\n"
	}
	table := csv.NewReader(io.MultiReader(strings.NewReader(first), rest))
	table.Comma, table.TrimLeadingSpace, table.FieldsPerRecord = comma, comma > ' ', -1
	legacy, columns := r.plan.Legacy, 0
	return func() (string, error) {
		if failed != nil && failed != io.EOF {
			return "", fmt.Errorf("%s: %w", name, failed)
		}
		for limited.N > 0 {
			limited.N = most
			cells, err := table.Read()
			switch {
			case limited.N <= 0 || err == nil && strings.Trim(strings.Join(cells, ""), blanks) == "":
				continue
			case err == io.EOF:
				return "", err
			case err != nil:
				return "", fmt.Errorf("%s: %w", name, err)
			}
			row := strings.Join(cells, cellEnd)
			line, _ := table.FieldPos(0)
			if columns = cmp.Or(columns, len(cells)); strings.Count(row, cellEnd)+1 != columns {
				return "", fmt.Errorf("%s: %w", name, syntaxError("line %d does not have %d cells between %q, as the first row has", line, columns, comma))
			}
			if legacy != nil && !utf8.ValidString(row) {
				legacy(name, textfile.LegacyError(line))
				legacy = nil
			}
			return row, nil
		}
		return "", fmt.Errorf("%s: %w", name, syntaxError("a row of more than %d KiB; is a quote missing?", MaxValueBytes>>10))
	}
}
