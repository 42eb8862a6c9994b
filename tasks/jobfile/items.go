package jobfile

import (
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"gotong/grid/blake3"
	"gotong/tasks"
	"gotong/tasks/batch"
	"gotong/tasks/jobs"
)

// writeItems writes the list of items of a step, and numbers the columns that args name.
func (b *builder) writeItems(s *Step, args *[]string) (jobs.Items, error) {
	if s.Items == nil {
		return jobs.Items{Count: 1}, nil
	}
	if s.Items.Like != "" {
		i := slices.IndexFunc(b.draft.Plan.Steps, func(o jobs.Step) bool { return o.Name == s.Items.Like })
		b.sources[s.Name] = b.sources[s.Items.Like]
		if like := b.sources[s.Name]; like != nil && like.hasColumns() {
			plan, _, err := b.batchPlan(like)
			if err == nil {
				*args, _, err = plan.NameColumns(*args, openSource)
			}
			if err != nil {
				return jobs.Items{}, faultAt(s.line, "args: %v", err)
			}
		}
		return b.draft.Plan.Steps[i].Items, nil
	}
	b.sources[s.Name] = s.Items
	path := filepath.Join(b.temp, "items-"+strconv.Itoa(len(b.draft.Plan.Steps)))
	items, err := jobs.WriteItems(path, func(add func(jobs.Item) error) error { return b.listItems(s.Items, args, add) })
	if err != nil {
		return items, err
	}
	if items.Count == 0 {
		return items, faultAt(s.Items.line, "there are no items")
	}
	if items.Data == nil {
		b.draft.Files[items.Content], b.draft.Sizes[items.Content] = path, items.Size
	}
	return items, nil
}

// listItems adds the items of a source.
func (b *builder) listItems(s *source, args *[]string, add func(jobs.Item) error) error {
	plan, stage, err := b.batchPlan(s)
	if err != nil {
		return err
	}
	plan.Legacy = func(path string, err error) { b.draft.Legacy = fmt.Errorf("%s: %w", path, err) }
	var open batch.Opener
	if *args, open, err = plan.NameColumns(*args, openSource); err != nil {
		return faultAt(s.line, "items: %v", err)
	}
	blank := 0 // lines, which count when another follows
	for values, err := range plan.Tasks(open) {
		if err != nil {
			return faultAt(s.line, "items: %v", err)
		}
		if s.File != "" && strings.Join(values, "") == "" {
			blank++
			continue
		}
		for ; blank > 0 && !s.Stage; blank-- {
			if err := add(jobs.Item{Words: make([]string, len(values))}); err != nil {
				return err
			}
		}
		item := jobs.Item{Words: slices.Clone(values)}
		for i := range item.Words {
			if stage[i%len(stage)] && values[i] != "" {
				if err := b.stageFile(s.line, &item, i); err != nil {
					return err
				}
			}
		}
		if err := add(item); err != nil {
			return faultAt(s.line, "items: %v", err)
		}
	}
	return nil
}

// stageFile has the file that a word names sent with its task.
func (b *builder) stageFile(line int, item *jobs.Item, word int) error {
	path := item.Words[word]
	in, data, err := b.stageContent(line, item, b.resolvePath(path))
	if err != nil {
		return err
	}
	in.Name = StagedName(path)
	if !tasks.ValidName(in.Name) {
		return faultAt(line, "a staged file cannot be called %q", in.Name)
	}
	for _, other := range item.Inputs {
		if other.Name == in.Name {
			in.Name = ""
		}
	}
	if in.Name != "" {
		item.Inputs = append(item.Inputs, in)
		if data != nil {
			item.Inline = append(item.Inline, data)
		}
	}
	item.Words[word] = "/in/" + StagedName(path)
	return nil
}

// stageContent reads a file of one item. A small file whose bytes fit goes into the
// list of items, any other is sent separately.
func (b *builder) stageContent(line int, item *jobs.Item, path string) (in tasks.Input, data []byte, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return in, nil, faultAt(line, "%v", err)
	}
	room := jobs.MaxInlineItem
	for _, have := range item.Inline {
		room -= len(have)
	}
	if !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > int64(min(room, jobs.MaxInlineFile)) {
		in, err = b.addFile(line, path)
		return in, nil, err
	}
	if data, err = os.ReadFile(path); err != nil {
		return in, nil, faultAt(line, "%v", err)
	}
	if len(data) == 0 || len(data) > room { // it changed just now
		in, err = b.addFile(line, path)
		return in, nil, err
	}
	return tasks.Input{Content: blake3.Sum256(data), Size: int64(len(data))}, data, nil
}

// StagedName is the name below /in of a file that an item names: its path,
// without what leads out of a directory.
func StagedName(file string) string {
	name := path.Clean("/" + filepath.ToSlash(file))
	return strings.TrimPrefix(strings.ReplaceAll(name, ":", "_"), "/")
}

// batchPlan makes the sources of package batch; stage says which of them are files.
func (b *builder) batchPlan(s *source) (plan batch.Plan, stage []bool, err error) {
	parts := []source{*s}
	if s.Product != nil {
		parts = s.Product
	}
	plan.PerTask, plan.Header = s.PerTask, s.Header
	if err := plan.SetColumns(s.Columns, s.CSV); err != nil {
		return plan, nil, faultAt(s.line, "columns: %v", err)
	}
	for _, p := range parts {
		from := batch.Source{Linked: p.Linked, Items: p.List}
		switch {
		case p.File != "":
			from.Path = b.resolvePath(p.File)
		case p.Range != nil:
			from.Path = rangePrefix + p.Range.text()
		case p.Glob != nil:
			for _, pattern := range p.Glob {
				paths, err := b.matchFiles(p.line, pattern)
				if err != nil {
					return plan, nil, err
				}
				from.Items = append(from.Items, paths...)
			}
		}
		plan.Sources = append(plan.Sources, from)
		stage = append(stage, p.Stage)
	}
	return plan, stage, nil
}

// rangePrefix marks the path of a source that is a range: no file can be called
// so.
const rangePrefix = "\x00range "

func (r *span) text() string { return fmt.Sprintf("%d %d %d %d", r.From, r.To, r.Step, r.Pad) }

// openSource opens what a source names.
func openSource(path string) (io.ReadCloser, error) {
	text, ok := strings.CutPrefix(path, rangePrefix)
	if !ok {
		return os.Open(path)
	}
	r := &rangeReader{}
	if _, err := fmt.Sscan(text, &r.at, &r.to, &r.step, &r.pad); err != nil {
		return nil, err
	}
	return io.NopCloser(r), nil
}

// rangeReader gives numbers, one a line.
type rangeReader struct {
	at, to, step int64
	pad          int
	rest         []byte
	over         bool
}

func (r *rangeReader) Read(p []byte) (int, error) {
	for len(r.rest) < len(p) && !r.over {
		r.rest = r.appendNumber(r.rest)
	}
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.rest)
	r.rest = append(r.rest[:0], r.rest[n:]...)
	return n, nil
}

// appendNumber appends the next one.
func (r *rangeReader) appendNumber(to []byte) []byte {
	if r.step > 0 && r.at > r.to || r.step < 0 && r.at < r.to {
		r.over = true
		return to
	}
	text := strconv.FormatInt(r.at, 10)
	for n := len(text); n < r.pad; n++ {
		to = append(to, '0')
	}
	to = append(append(to, text...), '\n')
	next := r.at + r.step
	r.over = (next > r.at) != (r.step > 0) // beyond what a number holds
	r.at = next
	return to
}
