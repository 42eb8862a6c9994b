package batch

import (
	"path/filepath"
	"slices"
	"strings"
	"unicode"
)

// ExpandWildcards replaces each word that has * or ? by the paths
// that it matches, for shells that do not. Letter case does not count and brackets are
// ordinary characters. The paths are sorted and have forward slashes, so that tasks get
// the same items from every system. A word that matches nothing stays as it is.
func ExpandWildcards(words []string) (out []string) {
	for _, word := range words {
		var paths []string
		if volume := filepath.VolumeName(word); hasWildcard(word[len(volume):]) {
			paths, _ = filepath.Glob(volume + globPattern(word[len(volume):]))
		}
		if len(paths) == 0 {
			out = append(out, word)
		}
		for _, path := range paths {
			out = append(out, filepath.ToSlash(path))
		}
	}
	return out
}

// ExpandSources is ExpandWildcards for the words after the first mark.
func ExpandSources(words []string) []string {
	first := slices.IndexFunc(words, IsMark)
	if first < 0 {
		return words
	}
	return slices.Concat(words[:first], ExpandWildcards(words[first:]))
}

func hasWildcard(text string) bool { return strings.ContainsAny(text, "*?") }

// globPattern translates a path with wildcards for filepath.Glob. Plain names are left to
// the file system, so that their directories need not be listed.
func globPattern(path string) string {
	var out strings.Builder
	for name := range strings.SplitAfterSeq(filepath.ToSlash(path), "/") {
		matched := strings.ContainsAny(name, "*?[")
		for _, c := range name {
			if matched && (c == '[' || unicode.IsLetter(c)) {
				out.WriteString(string([]rune{'[', c, unicode.ToLower(c), unicode.ToUpper(c), ']'}))
			} else {
				out.WriteRune(c)
			}
		}
	}
	return out.String()
}
