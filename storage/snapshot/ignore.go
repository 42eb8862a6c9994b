package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"gotong/grid/disk"
	"gotong/grid/textfile"
	"gotong/storage/filename"
)

// DefaultIgnoreFile is the name of files inside the trees that say what of
// their directory, and what is below it, is not backed up.
const DefaultIgnoreFile = ".gotongignore"

// Bounds of lists of patterns.
const (
	maxPatterns        = 20_000
	maxPatternBytes    = 4096
	maxIgnoreFileBytes = 1 << 20
)

// ErrPattern says that patterns cannot be used.
var ErrPattern = errors.New("patterns cannot be used")

// rule is one line of gitignore.
type rule struct {
	pattern  string
	negated  bool // takes back what a line before left out
	dirOnly  bool
	nameOnly bool // has no slash: matches the name in any directory
	literal  int  // bytes of the pattern before the first special one
	line     int  // among those that were given; see filter.used
}

// parseRule reads a line. ok is false for comments and empty lines.
func parseRule(line string) (r rule, ok bool) {
	line = strings.TrimSuffix(line, "\r")
	if line == "" || line[0] == '#' || strings.IndexByte(line, 0) >= 0 || len(line) > maxPatternBytes {
		return rule{}, false
	}
	line = trimTrailingSpaces(line)
	if strings.HasPrefix(line, "!") {
		r.negated, line = true, line[1:]
	}
	if strings.HasSuffix(line, "/") {
		r.dirOnly, line = true, line[:len(line)-1]
	}
	if line == "" {
		return rule{}, false
	}
	r.nameOnly = !strings.Contains(line, "/")
	r.pattern = strings.TrimPrefix(line, "/")
	if r.literal = strings.IndexAny(r.pattern, `*?[\`); r.literal < 0 {
		r.literal = len(r.pattern)
	}
	return r, true
}

// trimTrailingSpaces leaves a space that a backslash protects.
func trimTrailingSpaces(line string) string {
	end := 0
	for i := 0; i < len(line); i++ {
		switch line[i] {
		case ' ':
			continue
		case '\\':
			if i++; i == len(line) {
				return line
			}
		}
		end = i + 1
	}
	return line[:end]
}

// matches reports whether the rule speaks of an entry; path is below the
// directory to which the rule belongs.
func (r *rule) matches(path string, dir, fold bool) bool {
	if r.dirOnly && !dir {
		return false
	}
	if r.nameOnly {
		path = path[strings.LastIndexByte(path, '/')+1:]
	}
	if len(path) < r.literal || !equalNames(path[:r.literal], r.pattern[:r.literal], fold) {
		return false
	}
	if r.literal == len(r.pattern) {
		return len(path) == r.literal
	}
	if r.nameOnly {
		return matchWild(r.pattern, path, false, fold)
	}
	// As in git, what comes after the literal part is a pattern of its own: in
	// "a**/b" the stars are at its beginning and match slashes.
	return matchWild(r.pattern[r.literal:], path[r.literal:], true, fold)
}

// equalNames compares strings of one length; folding is that of ASCII.
func equalNames(a, b string, fold bool) bool {
	if !fold {
		return a == b
	}
	for i := range len(a) {
		if lowerASCII(a[i]) != lowerASCII(b[i]) {
			return false
		}
	}
	return true
}

// rules are lines of gitignore; the last one that matches counts.
type rules struct {
	list []rule
	fold bool
}

// inOneCase prepares a pattern or a path for matching, which folds ASCII only.
func (r *rules) inOneCase(text string) string {
	if r.fold {
		return filename.FoldBeyondASCII(text)
	}
	return text
}

// parseRules reads lines.
func parseRules(lines []string, fold bool) (rules, error) {
	out := rules{fold: fold}
	for _, line := range lines {
		for _, spelling := range lineSpellings(line) {
			if r, ok := parseRule(out.inOneCase(spelling)); ok {
				out.list = append(out.list, r)
			}
		}
	}
	if len(out.list) > maxPatterns {
		return rules{}, fmt.Errorf("%w: %d of them, at most %d", ErrPattern, len(out.list), maxPatterns)
	}
	return out, nil
}

// parseRuleFile reads the text of a file of lines.
func parseRuleFile(text []byte, fold bool) (rules, error) {
	lines, err := splitLines(text)
	if err != nil {
		return rules{}, err
	}
	return parseRules(lines, fold)
}

// lineSpellings returns the names that a line may mean. Names on disks need not be UTF-8; a
// line that is not counts in the code page of western Windows too, since that is how
// editors there save it. Accents count in both ways of writing them, since macOS has the other.
func lineSpellings(line string) []string {
	line = filename.Local.Pattern(line)
	switch {
	case !utf8.ValidString(line):
		return []string{line, textfile.FromWindows1252(line)}
	case strings.Contains(line, "["): // in a class, the letter would match without its accent
		return []string{line}
	}
	return filename.Spellings(line)
}

// splitLines returns the lines of a file of patterns.
func splitLines(text []byte) ([]string, error) {
	if len(text) > maxIgnoreFileBytes {
		return nil, fmt.Errorf("%w: more than %d bytes of them", ErrPattern, maxIgnoreFileBytes)
	}
	text, err := textfile.Decode(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPattern, err)
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, fmt.Errorf("%w: the file has zero bytes: save it as UTF-8", ErrPattern)
	}
	var lines []string
	for line := range strings.SplitSeq(string(text), "\n") {
		lines = append(lines, strings.TrimRight(line, "\t"))
	}
	return lines, nil
}

// decideEntry says what the rules make of an entry: left out or not, or nothing.
func (r *rules) decideEntry(path string, dir bool) (out, decided bool) {
	path = r.inOneCase(path)
	for i := len(r.list) - 1; i >= 0; i-- {
		if r.list[i].matches(path, dir, r.fold) {
			return !r.list[i].negated, true
		}
	}
	return false, false
}

// mayDecideBelow reports whether a rule can match something below a directory,
// given with a slash behind.
func (r *rules) mayDecideBelow(dir string) bool {
	dir = r.inOneCase(dir)
	for i := range r.list {
		rule := &r.list[i]
		known := rule.pattern[:rule.literal]
		n := min(len(known), len(dir))
		if rule.nameOnly || equalNames(known[:n], dir[:n], r.fold) && (n == len(dir) || rule.literal < len(rule.pattern)) {
			return true
		}
	}
	return false
}

// scope is what the ignore files on the way down to a directory say; nil says
// nothing.
type scope struct {
	above *scope
	base  int // bytes of the directory's path and its slash
	rules rules
}

// filter says what is left out of one backed up path. Entries are named by
// their path below that, with slashes. As in git, options win over ignore
// files, those of inner directories over those of outer ones, and all over
// files of lines for the whole tree.
type filter struct {
	options rules
	files   rules
	used    []bool // by rule.line: whether an entry matched; nil if that is not needed
}

// leavesOut reports whether an entry is left out.
func (f *filter) leavesOut(s *scope, path string, dir bool) bool {
	if out, decided := f.options.decideEntry(path, dir); decided {
		return out
	}
	for ; s != nil; s = s.above {
		if out, decided := s.rules.decideEntry(path[s.base:], dir); decided {
			return out
		}
	}
	out, _ := f.files.decideEntry(path, dir)
	return out
}

func (f *filter) isEmpty() bool { return len(f.options.list)+len(f.files.list) == 0 }

// readPatterns returns the lines of a file of patterns, whose text is nil unless it was
// read already, and as legacy the first that is not UTF-8. Errors: those of the file
// system, ErrPattern.
func readPatterns(path string, text []byte) (lines []string, legacy, err error) {
	if text == nil {
		if text, err = disk.ReadFile(path, maxIgnoreFileBytes); err != nil {
			return nil, nil, err
		}
	}
	lines, err = splitLines(text)
	return lines, legacyLine(text), err
}

// legacyLine names the first line of a file that is not UTF-8.
func legacyLine(text []byte) error {
	text, err := textfile.Decode(text)
	if err != nil {
		return nil // said by splitLines
	}
	return textfile.CheckUTF8(text)
}
