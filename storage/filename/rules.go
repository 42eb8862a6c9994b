package filename

import (
	"runtime"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// Rules say which names a file system holds, and which it takes for the same. The zero
// value is that of Linux.
type Rules struct {
	AnyCase    bool // "A" and "a" are one name
	AnyAccents bool // a letter with its accent, and the letter followed by the accent, are one name
	Unicode    bool // names are characters, not bytes
	Windows    bool // some characters, endings and the names of devices are forbidden
}

// The rules of the usual file systems of each system, and of this one.
var (
	Windows = Rules{AnyCase: true, Unicode: true, Windows: true}
	MacOS   = Rules{AnyCase: true, AnyAccents: true, Unicode: true}
	Local   = map[string]Rules{"windows": Windows, "darwin": MacOS}[runtime.GOOS]
)

// Key returns the same text for names that the file system takes for the same.
func (r Rules) Key(name string) string {
	if r.AnyAccents && r.AnyCase && !isASCII(name) {
		name = cases.Fold().String(name) // macOS takes "ß" for "ss"
	}
	if r.AnyAccents {
		name = norm.NFC.String(name)
	}
	if r.AnyCase {
		name = mapRunes(name, foldRune)
	}
	return name
}

// FoldBeyondASCII gives all letters but those of ASCII one case.
func FoldBeyondASCII(text string) string {
	if isASCII(text) {
		return text
	}
	return mapRunes(text, func(c rune) rune {
		if c < utf8.RuneSelf {
			return c
		}
		return foldRune(c)
	})
}

// Spellings returns a text as it is, and with its accents written in the other ways.
func Spellings(text string) []string {
	out := []string{text}
	for _, other := range []string{norm.NFC.String(text), norm.NFD.String(text)} {
		if !slices.Contains(out, other) {
			out = append(out, other)
		}
	}
	return out
}

func isASCII(text string) bool {
	return !strings.ContainsFunc(text, func(c rune) bool { return c >= utf8.RuneSelf })
}

// foldRune returns the same for all cases of a letter.
func foldRune(c rune) rune {
	least := c
	for other := unicode.SimpleFold(c); other != c; other = unicode.SimpleFold(other) {
		least = min(least, other)
	}
	return least
}

// mapRunes is strings.Map, but keeps bytes that are not UTF-8.
func mapRunes(text string, change func(rune) rune) string {
	out := make([]byte, 0, len(text))
	for i, c := range text {
		if isStrayByte(text, i) {
			out = append(out, text[i])
		} else {
			out = utf8.AppendRune(out, change(c))
		}
	}
	return string(out)
}

// isStrayByte reports whether no character of UTF-8 begins at an index.
func isStrayByte(text string, i int) bool {
	c, size := utf8.DecodeRuneInString(text[i:])
	return c == utf8.RuneError && size == 1
}
