// Package screen fits text into the terminals that people have: tables that are as wide as
// the window, lines that break between words, and colour where the terminal shows it.
package screen

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"golang.org/x/term"
)

// Size returns how many columns and rows a terminal has. Both are 0 for other streams, to
// which text of any width can be written.
func Size(stream any) (columns, rows int) {
	if f, ok := stream.(*os.File); ok {
		columns, rows, _ = term.GetSize(int(f.Fd())) // 0 if it is no terminal
	}
	return columns, rows
}

// UseEscapes reports whether a stream is a terminal that obeys escape sequences. A console
// of Windows does so from this call on.
func UseEscapes(stream any) bool {
	columns, _ := Size(stream)
	return columns > 0 && enableEscapes(stream.(*os.File))
}

// Colour is how a terminal shows a text.
type Colour int

// Colours, by the numbers that terminals give them.
const (
	Red   Colour = 31
	Green Colour = 32
)

// Paint returns a text in a colour if a stream is a terminal that shows it and its user
// wants any; see no-color.org.
func Paint(stream any, colour Colour, text string) string {
	if !UseEscapes(stream) || os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb" {
		return text
	}
	return fmt.Sprintf("\x1b[%dm%s\x1b[0m", colour, text)
}

// Fill breaks a text between words, so that no line is wider than some columns unless one
// word is. Lines after the first begin with the indent. A width of 0 changes nothing.
func Fill(text string, width int, indent string) string {
	if width <= 0 || utf8.RuneCountInString(text) <= width {
		return text
	}
	begin := text[:len(text)-len(strings.TrimLeft(text, " "))]
	return begin + strings.Join(breakWords(text, width-len(begin), width-len(indent)), "\n"+indent)
}

// breakWords returns the lines of a text, of which the first has a width of its own.
func breakWords(text string, first, width int) (lines []string) {
	line, column := "", 0
	for word := range strings.FieldsSeq(text) {
		size := utf8.RuneCountInString(word)
		most := width
		if len(lines) == 0 {
			most = first
		}
		switch {
		case column == 0:
			line, column = word, size
		case column+1+size > most:
			lines = append(lines, line)
			line, column = word, size
		default:
			line, column = line+" "+word, column+1+size
		}
	}
	return append(lines, line)
}

// gap is between two columns of a table.
const gap = "  "

// WriteTable writes aligned columns, whose cells have tabs between them. If they are wider
// than the width, which is 0 for any, columns whose names end in a question mark are left
// out, then cells are broken between words, and a last cell that is still too long begins
// below its row. If that does not suffice, each row becomes a paragraph.
func WriteTable(to io.Writer, width int, header string, rows func(w io.Writer)) error {
	var text bytes.Buffer
	fmt.Fprintln(&text, strings.ReplaceAll(header, optional, ""))
	rows(&text)
	table, err := align(text.String())
	if err != nil {
		return err
	}
	cells := cellsOf(text.String())
	names := strings.Split(header, "\t")
	for i := len(names) - 1; i >= 0 && width > 0 && widest(table) > width; i-- {
		if !strings.HasSuffix(names[i], optional) {
			continue
		}
		var left strings.Builder
		for r, row := range cells {
			if i < len(row) {
				cells[r] = slices.Delete(row, i, i+1)
			}
			left.WriteString(strings.Join(cells[r], "\t") + "\n")
		}
		if table, err = align(left.String()); err != nil {
			return err
		}
	}
	if width > 0 && widest(table) > width {
		table = narrow(width, cells)
	}
	_, err = io.WriteString(to, table)
	return err
}

// optional ends the name of a column that narrow terminals need not show.
const optional = "?"

// align puts blanks in place of the tabs of a text.
func align(text string) (string, error) {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, len(gap), ' ', 0)
	_, err := io.WriteString(w, text)
	if err == nil {
		err = w.Flush()
	}
	return out.String(), err
}

func widest(text string) (most int) {
	for line := range strings.SplitSeq(text, "\n") {
		most = max(most, utf8.RuneCountInString(strings.TrimRight(line, " ")))
	}
	return most
}

func cellsOf(text string) (rows [][]string) {
	for line := range strings.Lines(text) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	return rows
}

// narrow returns a table that is too wide as it is. The first row is the header.
func narrow(width int, rows [][]string) string {
	var out strings.Builder
	widths, ok := columnWidths(width, rows)
	if !ok {
		writeParagraphs(&out, width, rows)
		return out.String()
	}
	for _, row := range rows {
		below := ""
		if last := len(row) - 1; last > 0 && last == len(widths)-1 && longestWord(row[last]) > widths[last] {
			below, row = row[last], row[:last]
		}
		writeRow(&out, widths, row)
		if below != "" {
			out.WriteString(gap + strings.Join(breakWords(below, width-len(gap), width-len(gap)), "\n"+gap) + "\n")
		}
	}
	return out.String()
}

// writeRow writes one row, whose cells are broken between words.
func writeRow(to *strings.Builder, widths []int, row []string) {
	cells := make([][]string, len(row))
	height := 0
	for i, cell := range row {
		cells[i] = strings.Split(Fill(cell, widths[i], indentOf(cell)), "\n")
		height = max(height, len(cells[i]))
	}
	for line := range height {
		var text strings.Builder
		for i, cell := range cells {
			part := ""
			if line < len(cell) {
				part = cell[line]
			}
			text.WriteString(part + strings.Repeat(" ", max(0, widths[i]-utf8.RuneCountInString(part))) + gap)
		}
		to.WriteString(strings.TrimRight(text.String(), " ") + "\n")
	}
}

// indentOf returns the blanks with which a cell begins, which its other lines begin with too.
func indentOf(cell string) string { return cell[:len(cell)-len(strings.TrimLeft(cell, " "))] }

func longestWord(cell string) (most int) {
	for word := range strings.FieldsSeq(cell) {
		most = max(most, utf8.RuneCountInString(word))
	}
	return most + len(indentOf(cell))
}

// columnWidths takes columns from the widest until all fit. It fails if words would have to
// be cut, but for the last column, whose long cells go below their rows.
func columnWidths(width int, rows [][]string) (widths []int, ok bool) {
	var least []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths, least = append(widths, 0), append(least, 0)
			}
			widths[i], least[i] = max(widths[i], utf8.RuneCountInString(cell)), max(least[i], longestWord(cell))
		}
	}
	last := len(widths) - 1
	sum := len(gap) * last
	for _, w := range widths {
		sum += w
	}
	if left := width - sum + widths[last]; left < least[last] && left >= longestWord(rows[0][last]) {
		widths[last] = left // its long cells go below
		return widths, true
	}
	for ; sum > width; sum-- {
		at := -1
		for i, w := range widths {
			if w > least[i] && (at < 0 || w > widths[at]) {
				at = i
			}
		}
		if at < 0 {
			return nil, false
		}
		widths[at]--
	}
	return widths, true
}

// writeParagraphs writes each row below the last, with the name of its column before each
// cell.
func writeParagraphs(to *strings.Builder, width int, rows [][]string) {
	header := rows[0]
	names := 0
	for _, name := range header {
		names = max(names, utf8.RuneCountInString(name))
	}
	indent := strings.Repeat(" ", names) + gap
	for i, row := range slices.All(rows[1:]) {
		if i > 0 {
			to.WriteByte('\n')
		}
		for j, cell := range row {
			name := ""
			if j < len(header) {
				name = header[j]
			}
			if cell = strings.TrimSpace(cell); cell != "" {
				line := name + strings.Repeat(" ", names-utf8.RuneCountInString(name)) + gap
				to.WriteString(line + strings.Join(breakWords(cell, width-len(indent), width-len(indent)), "\n"+indent) + "\n")
			}
		}
	}
}
