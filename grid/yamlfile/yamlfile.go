// Package yamlfile reads YAML files that people type. What is written
// there is what counts: a text that YAML would take for something else is kept as it
// was typed, or named with its line. It is the only importer of the YAML library.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"gotong/grid/textfile"
)

// Node is one value of a file, with its line.
type Node = yaml.Node

// TypeError lists values that do not fit where they stand.
type TypeError = yaml.TypeError

// Kinds of nodes.
const (
	Sequence = yaml.SequenceNode
	Mapping  = yaml.MappingNode
	Scalar   = yaml.ScalarNode
	Alias    = yaml.AliasNode
)

// Tags of nodes.
const (
	TextTag  = "!!str"
	NullTag  = "!!null"  // a value that is left out, or written ~ or null
	MergeTag = "!!merge" // the key <<
)

// Document is a parsed file.
type Document struct {
	Root    *Node   // nil when the file is empty
	Misread []Fault // what YAML takes for something else, or leaves out
	lines   []string
	text    []byte
}

// Fault is something wrong on a line.
type Fault struct {
	Line int
	What string
}

// Error implements error.
func (f Fault) Error() string { return fmt.Sprintf("line %d: %s", f.Line, f.What) }

// lineEnd is what ends a line for YAML.
var lineEnd = regexp.MustCompile(`[\n\r\x{85}\x{2028}\x{2029}]`)

// Parse reads a file. Its errors name the line.
func Parse(data []byte) (*Document, error) {
	text, err := textfile.Decode(data)
	if err == nil {
		err = textfile.CheckUTF8(text)
	}
	if err != nil {
		return nil, err
	}
	d := &Document{lines: lineEnd.Split(string(text), -1), text: text}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var document yaml.Node
	if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
		return d, nil
	} else if err != nil {
		return nil, d.explain(err)
	}
	var next yaml.Node
	if err := decoder.Decode(&next); !errors.Is(err, io.EOF) {
		d.Misread = []Fault{{max(next.Line, 1), "only one document is expected: what follows a line of --- does not count"}}
	}
	d.Root = document.Content[0]
	used := map[*Node]bool{}
	markAliased(d.Root, used)
	d.restore(d.Root, used, false)
	return d, nil
}

var (
	unknownAnchor = regexp.MustCompile(`^unknown anchor '(.*)' referenced$`)
	needsQuotes   = regexp.MustCompile("(^|[-:\\[,] )\\s*\\[?[*&!%@`]")
)

// backslashHint is for paths of Windows in double quotes.
const backslashHint = `in double quotes a backslash begins an escape: put a path in single quotes, 'C:\Users\Me'`

// quotedWindowsPath matches a text in double quotes that begins as a path of Windows and
// has a backslash that YAML makes a control character or a blank of.
var quotedWindowsPath = regexp.MustCompile(`^"([A-Za-z]:|~)(\\\\([^"\\]|\\\\)*)?\\[0abtnvfreNLP_ ]`)

// hints say what people usually meant when the library says so.
var hints = []struct{ said, hint string }{
	{"unknown anchor", `a text that begins with one of * & ! % @ needs quotes: "*.tmp"`},
	{"alphabetic or numeric character", `a text that begins with one of * & ! % @ needs quotes: "*.tmp"`},
	{"cannot start any token", `a text that begins with one of * & ! % @ needs quotes: "*.tmp"; blanks and no tabs stand before a key`},
	{"mapping values are not allowed", `a text with a colon and a blank in it needs quotes: "a: b"`},
	{"expected ',' or ']'", `a list that begins with [ ends with ], and a text with # in it needs quotes`},
	{"could not find expected ':'", `want KEY: VALUE, with a blank behind the colon`},
	{"did not find expected key", `look below this line for a key that is not in line with the others, or a quote too many`},
	{"unknown escape character", backslashHint},
	{"expected hexdecimal number", backslashHint},
	{"unexpected end of stream", `a quote is missing`},
}

// explain adds to an error of the library the line, where it has none, and the
// usual cause.
func (d *Document) explain(err error) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if !strings.HasPrefix(text, "line ") {
		alias := unknownAnchor.FindStringSubmatch(text)
		for i, line := range d.lines {
			if alias != nil && strings.Contains(line, "*"+alias[1]) || alias == nil && needsQuotes.MatchString(line) {
				text = fmt.Sprintf("line %d: %s", i+1, text)
				break
			}
		}
	}
	for _, h := range hints {
		if strings.Contains(text, h.said) {
			return fmt.Errorf("%s: %s", text, h.hint)
		}
	}
	return errors.New(text)
}

// markAliased finds the nodes for which an alias stands somewhere.
func markAliased(n *Node, used map[*Node]bool) {
	if n.Kind == Alias {
		used[n.Alias] = true
	}
	for _, child := range n.Content {
		markAliased(child, used)
	}
}

// restore gives the scalars below a node the texts that were typed. A mark that stands
// alone is text where it is an entry of a list.
func (d *Document) restore(n *Node, used map[*Node]bool, entry bool) {
	for _, child := range n.Content {
		d.restore(child, used, n.Kind == Sequence)
	}
	if n.Kind != Scalar {
		return
	}
	mark, typed := "", d.from(n) // a tag or an anchor, which is no part of the value
	switch {
	case strings.HasPrefix(typed, "!") && !strings.HasPrefix(typed, "!!"):
		mark = strings.Fields(typed)[0]
	case n.Anchor != "" && !used[n]:
		mark = "&" + n.Anchor
	case entry && n.Tag == NullTag && n.Value != "":
		n.Tag = TextTag
	}
	if mark == "" {
		return
	}
	after := strings.TrimSpace(strings.TrimPrefix(typed, mark))
	if !entry || n.Value != "" || after != "" && !strings.ContainsAny(after[:1], ",]}#") {
		d.Misread = append(d.Misread, Fault{n.Line, fmt.Sprintf("YAML takes %s for a mark and not for text: put the text in quotes", mark)})
		return
	}
	n.Value, n.Tag, n.Anchor, n.Style = mark, TextTag, "", 0
}

// from returns the rest of the line on which a node begins, from there on.
func (d *Document) from(n *Node) string {
	if n.Line < 1 || n.Line > len(d.lines) {
		return ""
	}
	line := []rune(d.lines[n.Line-1])
	return string(line[min(n.Column-1, len(line)):])
}

// Offset returns at which byte of the text, as textfile.Decode gives it, a node begins.
func (d *Document) Offset(n *Node) int { return max(0, len(d.text)-len(d.rest(n))) }

// rest returns the text from where a node begins.
func (d *Document) rest(n *Node) []byte {
	rest := d.text
	for range n.Line - 1 {
		end := lineEnd.FindIndex(rest)
		if end == nil {
			return nil
		}
		rest = rest[end[1]:]
	}
	for range n.Column - 1 {
		_, size := utf8.DecodeRune(rest)
		rest = rest[size:]
	}
	return rest
}

var numberAfterHash = regexp.MustCompile(`^\s+#[0-9]`)

// Lost says what of a text is not in its node as it was typed: unquoted text over several
// lines, which YAML joins, a number behind a #, which it takes for a comment, and the
// backslashes of a path in double quotes. It is empty if the text is whole.
func (d *Document) Lost(n *Node) string {
	if n.Style == yaml.DoubleQuotedStyle && quotedWindowsPath.MatchString(d.from(n)) {
		return backslashHint
	}
	if n.Kind != Scalar || n.Style != 0 || n.Value == "" || n.Anchor != "" {
		return ""
	}
	rest, whole := strings.CutPrefix(d.from(n), n.Value)
	switch {
	case !whole:
		return "YAML joins the lines of this text: put it on one line, or begin each entry of a list with -"
	case numberAfterHash.MatchString(rest):
		return fmt.Sprintf("YAML takes what follows %q for a comment: put the text in quotes, or a blank after #", n.Value)
	}
	return ""
}

// CutAtComma reports whether an unquoted entry of a list in brackets ends at a comma
// without a blank behind it, which may be meant as a part of the text.
func (d *Document) CutAtComma(n *Node) bool {
	rest, whole := strings.CutPrefix(d.from(n), n.Value)
	return whole && len(rest) > 1 && rest[0] == ',' && rest[1] != ' '
}
