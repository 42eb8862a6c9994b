package batch

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Opener opens a file of items, or standard input under the name StandardInput.
type Opener func(path string) (io.ReadCloser, error)

// namedMark finds what may be the name of a column, such as {city} or {photo/.}.
var namedMark = regexp.MustCompile(`\{(\pL[\pL\pM\pN_ -]*)(\.|//|/\.|/)?\}`)

// NameColumns returns the arguments with the numbers of columns in the place of their
// names, which are the first values of the sources. A table has such a header also without
// Plan.Header if an argument names a column. The caller passes the returned Opener to Tasks,
// since a pipe can be read only once.
func (p *Plan) NameColumns(args []string, open Opener) ([]string, Opener, error) {
	if !p.Header && !(p.csv && slices.ContainsFunc(args, namedMark.MatchString)) {
		return args, open, nil
	}
	ahead := lookAhead{open, map[string]io.ReadCloser{}}
	first := *p
	first.Header, first.PerTask, first.NoValues = false, 1, false
	r := &reader{plan: first, open: ahead.openFirst}
	var names []string
	for _, source := range p.Sources {
		next, stop, err := r.openSource(source, false)
		if err != nil {
			return nil, nil, err
		}
		row, err := next()
		if stop(); err == io.EOF { // so there are no tasks
			return args, ahead.openAgain, nil
		} else if err != nil {
			return nil, nil, err
		}
		names = r.splitColumns(names, row)
	}
	var unknown error
	out := make([]string, len(args))
	for i, arg := range args {
		out[i] = namedMark.ReplaceAllStringFunc(arg, func(mark string) string {
			parts := namedMark.FindStringSubmatch(mark)
			column := slices.Index(names, parts[1])
			if column < 0 {
				column = slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), parts[1]) })
			}
			if column < 0 {
				unknown = syntaxError("%s names no column; the first row has %q", mark, names)
			}
			return "{" + strconv.Itoa(column+1) + parts[2] + "}"
		})
	}
	p.Header = true
	return out, ahead.openAgain, unknown
}

// lookAhead lets the beginning of files be read twice.
type lookAhead struct {
	open  Opener
	begun map[string]io.ReadCloser // by path, from the beginning again
}

func (l lookAhead) openFirst(path string) (io.ReadCloser, error) {
	f, err := l.openAgain(path)
	if err != nil {
		return nil, err
	}
	if file, ok := f.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return f, nil // it can be opened again
		}
	}
	read := new(bytes.Buffer)
	l.begun[path] = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(read, f), f}
	return io.NopCloser(io.TeeReader(f, read)), nil
}

func (l lookAhead) openAgain(path string) (io.ReadCloser, error) {
	if f, ok := l.begun[path]; ok {
		delete(l.begun, path)
		return f, nil
	}
	return l.open(path)
}
