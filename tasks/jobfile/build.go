package jobfile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"gotong/grid/blake3"
	"gotong/tasks"
	"gotong/tasks/batch"
	"gotong/tasks/jobs"
	"gotong/tasks/where"
)

// Draft is a plan that lacks only the submitter's part: ids, owner, key, grant and
// times.
type Draft struct {
	Plan    jobs.Plan
	Expires time.Duration // from now; 0: the standard
	// Files says where the contents of the plan are. Those that Build wrote lie
	// in the directory that it was given.
	Files map[tasks.ContentID]string
	Sizes map[tasks.ContentID]int64
	// Legacy names a file whose items are not all UTF-8, and go as they are; nil: none.
	Legacy error
}

func parseSize(s string) (int64, error) {
	n, err := humanize.ParseBytes(s)
	if err != nil || n == 0 || n > 1<<62 || strings.Contains(s, ",") { // which parts thousands here and tenths there
		return 0, fmt.Errorf("%q is no size; write it as 200MB or 200MiB", s)
	}
	return int64(n), nil
}

// keysOf returns the keys of a struct, with the kinds of their values.
func keysOf(to any) map[string]reflect.Kind {
	t := reflect.TypeOf(to).Elem()
	out := map[string]reflect.Kind{}
	for i := range t.NumField() {
		if tag := t.Field(i).Tag.Get("yaml"); tag != "" {
			out[tag] = t.Field(i).Type.Kind()
		}
	}
	return out
}

// Build finds the files that f names, relative to dir, and makes a plan. Lists of items
// that are large go into a file in temp.
func (f *File) Build(dir, temp string) (*Draft, error) {
	b := &builder{dir: dir, temp: temp, draft: &Draft{
		Plan: jobs.Plan{
			Name: f.Name, Keepers: jobs.Keepers(f.Keepers), Priority: f.Priority, Retention: time.Duration(f.Retention),
		},
		Expires: time.Duration(f.Expires), Files: map[tasks.ContentID]string{}, Sizes: map[tasks.ContentID]int64{},
	}, hashed: map[string]tasks.Input{}, sources: map[string]*source{}}
	if b.draft.Plan.Keepers == "" {
		b.draft.Plan.Keepers = jobs.KeepersAny
	}
	for i := range f.Steps {
		step, err := b.buildStep(f, &f.Steps[i])
		if err != nil {
			return nil, err
		}
		b.draft.Plan.Steps = append(b.draft.Plan.Steps, step)
	}
	return b.draft, nil
}

type builder struct {
	dir, temp string
	draft     *Draft
	hashed    map[string]tasks.Input // by path
	sources   map[string]*source     // of items, by the name of their step
}

func (b *builder) resolvePath(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(b.dir, name)
}

// addFile hashes a file that is to be sent.
func (b *builder) addFile(line int, path string) (tasks.Input, error) {
	if in, ok := b.hashed[path]; ok {
		return in, nil
	}
	in, err := b.hashFile(path)
	if err != nil {
		return in, faultAt(line, "%v", err)
	}
	b.hashed[path] = in
	b.draft.Files[in.Content], b.draft.Sizes[in.Content] = path, in.Size
	return in, nil
}

func (b *builder) hashFile(path string) (in tasks.Input, err error) {
	f, err := os.Open(path)
	if err != nil {
		return in, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return in, err
	}
	if !info.Mode().IsRegular() {
		return in, fmt.Errorf("%s is not a regular file", path)
	}
	hash := blake3.New()
	if in.Size, err = io.Copy(hash, f); err != nil {
		return in, err
	}
	hash.Sum(in.Content[:0])
	return in, nil
}

func (b *builder) buildStep(f *File, s *Step) (jobs.Step, error) {
	out := jobs.Step{
		Name: s.Name, Runtime: tasks.Runtime(s.Runtime), Args: s.Args, Limits: s.limits(), Verify: s.Verify,
		Where: f.Where.text, Outputs: s.Outputs, Retries: s.Retries, MaxPeers: s.MaxPeers, OnFailure: jobs.OnFailure(s.OnFailure),
	}
	if out.Runtime == "" {
		out.Runtime = tasks.RuntimeWASI
	}
	if out.OnFailure == "" {
		out.OnFailure = jobs.FailureFinish
	}
	at := f.Where
	if s.Where.text != "" {
		out.Where, at = s.Where.text, s.Where
	}
	if _, err := where.Parse(out.Where); err != nil {
		return out, faultAt(at.line, "where: %v", err)
	}
	verify, err := tasks.ParseVerify(s.Verify)
	if err != nil {
		return out, faultAt(s.line, "step %q: %v", s.Name, err)
	}
	out.Verify = verify.String()
	if err := out.Limits.Validate(); err != nil {
		return out, faultAt(s.line, "step %q: resources: %v", s.Name, err)
	}
	if _, err := batch.ParseTemplate(s.Args, false); err != nil {
		return out, faultAt(s.line, "step %q: args: %v", s.Name, err)
	}
	if s.Module != "" {
		in, err := b.addFile(s.line, b.resolvePath(s.Module))
		if err != nil {
			return out, err
		}
		if err := CheckModule(b.resolvePath(s.Module), s.Module, "runtime: native"); err != nil {
			return out, faultAt(s.line, "%v", err)
		}
		if in.Size > tasks.MaxModuleBytes {
			return out, faultAt(s.line, "module %s has %d bytes, at most %d", s.Module, in.Size, int64(tasks.MaxModuleBytes))
		}
		out.Module = in.Content
	}
	if out.Common, err = b.commonInputs(s); err != nil {
		return out, err
	}
	if out.Items, err = b.writeItems(s, &out.Args); err != nil {
		return out, err
	}
	out.Needs, err = b.buildNeeds(s, out.Items)
	return out, err
}

func (s *Step) limits() tasks.Limits {
	l := tasks.DefaultLimits()
	r := s.Resources
	set := func(to *int64, v size) {
		if v != 0 {
			*to = int64(v)
		}
	}
	set(&l.MemoryBytes, r.Memory)
	set(&l.OutputBytes, r.Output)
	set(&l.StdoutBytes, r.Stdout)
	set(&l.StderrBytes, r.Stderr)
	if r.Scratch != 0 { // tasks write below /out only
		l.OutputBytes += int64(r.Scratch)
	}
	if r.Time != 0 {
		l.Wall = time.Duration(r.Time)
	}
	if r.Files != 0 {
		l.OutputFiles = r.Files
	}
	return l
}

// commonInputs are the files that every task of a step sees.
func (b *builder) commonInputs(s *Step) (out []tasks.Input, err error) {
	taken := map[string]string{}
	for _, pattern := range s.Inputs {
		paths, err := b.matchFiles(s.line, pattern)
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			in, err := b.addFile(s.line, b.resolvePath(path))
			if err != nil {
				return nil, err
			}
			in.Name = filepath.Base(path)
			if other, ok := taken[in.Name]; ok {
				return nil, faultAt(s.line, "inputs %s and %s would both be /in/%s", other, path, in.Name)
			}
			taken[in.Name] = path
			out = append(out, in)
		}
	}
	if len(out) > tasks.MaxInputs {
		return nil, faultAt(s.line, "%d inputs, at most %d", len(out), tasks.MaxInputs)
	}
	return out, nil
}

// matchFiles returns the files that match, sorted. A pattern without wildcards names
// a file.
func (b *builder) matchFiles(line int, pattern string) ([]string, error) {
	if !strings.ContainsAny(pattern, `*?[`) {
		return []string{pattern}, nil
	}
	found, err := filepath.Glob(b.resolvePath(pattern))
	if err != nil {
		return nil, faultAt(line, "pattern %q: %v", pattern, err)
	}
	var out []string
	for _, path := range found {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if !filepath.IsAbs(pattern) {
			if path, err = filepath.Rel(b.dir, path); err != nil {
				return nil, faultAt(line, "%v", err)
			}
		}
		out = append(out, filepath.ToSlash(path)) // the same item on every system
	}
	if len(out) == 0 {
		return nil, faultAt(line, "no file matches %q", pattern)
	}
	return out, nil
}

// buildNeeds says what a step takes of those before it.
func (b *builder) buildNeeds(s *Step, items jobs.Items) (out []jobs.Need, err error) {
	steps := b.draft.Plan.Steps
	stdin := false
	for _, n := range s.Needs {
		i := slices.IndexFunc(steps, func(o jobs.Step) bool { return o.Name == n.Step })
		from := steps[i]
		need := jobs.Need{Step: i, Gather: s.Items == nil, Files: from.Outputs, Stdin: !from.Outputs && !stdin}
		set := func(to *bool, v *bool) {
			if v != nil {
				*to = *v
			}
		}
		set(&need.Gather, n.Gather)
		set(&need.Files, n.Files)
		set(&need.Stdin, n.Stdin)
		switch {
		case need.Files && !from.Outputs:
			return nil, faultAt(n.line, "step %q keeps no files; give it outputs: true", n.Step)
		case need.Stdin && stdin:
			return nil, faultAt(n.line, "standard input can come from one step only")
		case !need.Gather && from.Items.Count != items.Count:
			return nil, faultAt(n.line, "step %q has %d items and this one %d; give it gather: true, or items: {like: %s}", n.Step, from.Items.Count, items.Count, n.Step)
		}
		stdin = stdin || need.Stdin
		out = append(out, need)
	}
	return out, nil
}
