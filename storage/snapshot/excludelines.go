package snapshot

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"gotong/storage/filename"
)

// newFilter makes the filter of a path that is backed up or restored; there tells
// whether a name is in it, and is nil if that is not known. As well as the readings of
// gitignore, lines have those that people mean: see lineReader.
func newFilter(options, files []string, root string, there func(name string) bool) (filter, error) {
	reader := lineReader{roots: namesOf(root), there: there}
	var f filter
	var err error
	if f.options, err = reader.readRules(options, 0); err == nil {
		f.files, err = reader.readRules(files, len(options))
	}
	return f, err
}

// lineReader reads lines that were written for a path by people who think of whole
// paths: "/home/me/tmp" is "/tmp" below "/home/me", and so are "./tmp", "~/tmp" in
// one's home directory, "me/tmp" and "/home/*/tmp". Where such a line has a meaning
// below the path as git reads it, because its first name is there, that one holds.
type lineReader struct {
	roots []string // the path by its names, without a slash behind; none for "/"
	there func(name string) bool
}

// namesOf returns a path as it was given and, when links lead to it, as it is.
func namesOf(root string) (names []string) {
	real, err := realPath(root)
	if err != nil {
		real = root
	}
	for _, name := range []string{root, real} {
		if name = strings.TrimSuffix(filename.InTree(name), "/"); name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// readRules reads lines; first is the number of the first one.
func (l *lineReader) readRules(lines []string, first int) (rules, error) {
	out := rules{fold: filename.Local.AnyCase}
	for i, line := range lines {
		for _, text := range l.readLine(line) {
			if r, ok := parseRule(out.inOneCase(text)); ok {
				r.line = first + i
				out.list = append(out.list, r)
			}
		}
	}
	if len(out.list) > maxPatterns {
		return rules{}, fmt.Errorf("%w: %d of them, at most %d", ErrPattern, len(out.list), maxPatterns)
	}
	return out, nil
}

// readLine returns what a line says as lines of gitignore below the path.
func (l *lineReader) readLine(line string) (out []string) {
	for _, spelling := range lineSpellings(line) {
		out = append(out, l.readSpelling(spelling)...)
	}
	return out
}

func (l *lineReader) readSpelling(line string) []string {
	if isHashName(line) {
		return []string{`\` + line}
	}
	mark := ""
	if rest, negated := strings.CutPrefix(line, "!"); negated {
		mark, line = "!", rest
	}
	out := l.readPath(line)
	for i := range out {
		out[i] = mark + out[i]
	}
	return out
}

// isHashName reports whether a line names an entry such as "#recycle", which
// network disks have, rather than being a comment.
func isHashName(line string) bool {
	return len(line) > 1 && line[0] == '#' && !strings.ContainsAny(line, " \t\r") && line[1] != '#' && line[1] != '!'
}

func (l *lineReader) readPath(line string) []string {
	if rest, ok := strings.CutPrefix(line, "~/"); ok && l.there != nil && !l.there("~") {
		if home, err := os.UserHomeDir(); err == nil {
			line = strings.TrimSuffix(filename.InTree(home), "/") + "/" + rest
		}
	}
	here := false
	for strings.HasPrefix(line, "./") {
		line, here = strings.TrimLeft(line[2:], "/"), true
	}
	for _, root := range l.roots {
		if strings.HasPrefix(filename.Local.Key(line), filename.Local.Key(root)+"/") {
			names := strings.SplitN(line, "/", strings.Count(root, "/")+2)
			return []string{"/" + names[len(names)-1]}
		}
	}
	for _, root := range l.roots {
		if whole := l.fromAbove(line, root); len(whole) > 0 {
			return whole
		}
	}
	if here {
		line = "/" + line
	}
	return []string{line}
}

// fromAbove reads a line that begins above the path, or with the path's own name;
// nil when it does not.
func (l *lineReader) fromAbove(line, root string) []string {
	names := strings.Split(strings.TrimPrefix(line, "/"), "/")
	first, anywhere := names[0], names[0] == "**"
	if anywhere && len(names) > 1 {
		first = names[1]
	}
	if l.there == nil || len(names) < 2 || first == "" || strings.ContainsAny(first, `*?[\`) || !anywhere && l.there(first) {
		return nil
	}
	var out []string
	above := strings.Split(strings.TrimPrefix(root, "/"), "/")
	for i := range above {
		if i > 0 && line[0] == '/' && !anywhere {
			break
		}
		if anywhere {
			out = append(out, restBelow(names[1:], above[i:])...)
		} else if out = restBelow(names, above[i:]); len(out) > 0 {
			break
		}
	}
	if anywhere && len(out) > 0 {
		out = append(out, line) // it still matches below the path
	}
	return out
}

// restBelow returns what is left of a pattern below a path, both by their names, in
// each way in which it matches the path; "**" stands for any number of names.
func restBelow(pattern, above []string) (out []string) {
	type state struct{ pattern, above int }
	seen := map[state]bool{}
	var match func(p, a int)
	match = func(p, a int) {
		if p == len(pattern) || seen[state{p, a}] {
			return
		}
		seen[state{p, a}] = true
		switch rest := strings.Join(pattern[p:], "/"); {
		case a == len(above):
			if rest != "" { // a slash at the end says only that it is a directory
				out = append(out, "/"+rest)
			}
		case pattern[p] == "**":
			match(p+1, a)
			match(p, a+1)
		case pattern[p] == above[a] || matchWild(pattern[p], above[a], false, filename.Local.AnyCase):
			match(p+1, a+1)
		}
	}
	match(0, 0)
	return out
}

// markUsed notes all rules that match an entry that is left out, those too that
// had no say because of others.
func (f *filter) markUsed(path string, dir bool) {
	for _, list := range []*rules{&f.options, &f.files} {
		for i := range list.list {
			if r := &list.list[i]; !f.used[r.line] && r.matches(list.inOneCase(path), dir, list.fold) {
				f.used[r.line] = true
			}
		}
	}
}

// unusedRules returns the lines of the options and files of patterns that matched
// nothing anywhere, each once.
func (b *backup) unusedRules() (out []string) {
	for i, line := range slices.Concat(b.options.Exclude, b.lines) {
		_, isRule := parseRule(line)
		isRule = isRule || i < len(b.options.Exclude) && isHashName(line)
		if isRule && !b.usedRules[i] && !strings.HasPrefix(line, "!") && !slices.Contains(out, line) {
			out = append(out, line)
		}
	}
	return out
}

// thereIn tells whether a directory has an entry.
func thereIn(dir string) func(string) bool {
	return func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	}
}
