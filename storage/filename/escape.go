package filename

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// escapeBase plus a byte stands for that byte. These characters are for private use;
	// WSL and Cygwin write forbidden characters in the same way.
	escapeBase = '\uf000'
	// mark stands for nothing. It makes a name differ from that of a device or of another file.
	mark = string(escapeBase)

	maxName      = 255 // bytes, or units of UTF-16
	maxExtension = 16  // bytes that a shortened name keeps of its end
)

// device matches the names that mean a device in every directory of Windows.
var device = regexp.MustCompile(`^(?i)(CON|PRN|AUX|NUL|CONIN\$|CONOUT\$|COM[1-9¹²³]|LPT[1-9¹²³]) *(\.|$)`)

// escape replaces what the file system forbids in a name.
func (r Rules) escape(name string) string {
	if !r.Unicode {
		return name
	}
	var out strings.Builder
	for i, c := range name {
		forbidden := c < ' ' || strings.ContainsRune(`<>:"\|?*`, c) || i == len(name)-1 && (c == '.' || c == ' ')
		if r.Windows && forbidden || isStrayByte(name, i) {
			c = escapeBase + rune(name[i])
		}
		out.WriteRune(c)
	}
	if r.Windows && device.MatchString(out.String()) {
		return addMark(out.String())
	}
	return out.String()
}

// addMark puts a mark before the extensions, so that the same program opens the file.
func addMark(name string) string {
	if dot := strings.IndexByte(name[1:], '.'); dot >= 0 {
		return name[:dot+1] + mark + name[dot+1:]
	}
	return name + mark
}

// unescape returns the name that a restore on Windows or macOS changed into this one.
// Other names stay as they are.
func unescape(name string) string {
	if !strings.ContainsFunc(name, isEscape) {
		return name
	}
	unmarked := strings.ReplaceAll(name, mark, "")
	var out []byte
	for _, c := range unmarked {
		if isEscape(c) {
			out = append(out, byte(c-escapeBase))
		} else {
			out = utf8.AppendRune(out, c)
		}
	}
	original := string(out)
	if original == "" || original == "." || original == ".." ||
		strings.ReplaceAll(Windows.escape(original), mark, "") != unmarked && MacOS.escape(original) != unmarked {
		return name
	}
	return original
}

func isEscape(c rune) bool { return escapeBase <= c && c <= escapeBase+0xff }

// shorten cuts a name that is too long. A hash of the whole name keeps it apart from others.
// Between disks of Linux nothing is cut: those that came from Windows hold more bytes.
func (d *Directory) shorten(name string) string {
	if len(name) <= maxName || !d.From.Unicode && !d.To.Unicode || d.To.Unicode && len(utf16.Encode([]rune(name))) <= maxName {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	end := fmt.Sprintf("~%x", sum[:4])
	if extension := path.Ext(name); len(extension) <= maxExtension {
		end += extension
	}
	return strings.ToValidUTF8(name[:maxName-len(end)], "") + end
}

// Directory gives the entries of one directory names that a file system can hold, each
// another one. The same entries in the same order get the same names.
type Directory struct {
	From, To Rules // where the entries were backed up, and where they are restored
	taken    map[string]bool
}

// Claim returns the name for the next entry: its own if possible. What an earlier restore
// changed for a system with stricter rules is undone.
func (d *Directory) Claim(name string) string {
	if d.From == (Rules{}) && d.To == (Rules{}) {
		return name
	}
	if d.From.Windows && !d.To.Windows || d.From.Unicode && !d.To.Unicode {
		name = unescape(name)
	}
	name = d.To.escape(name)
	for d.Has(d.shorten(name)) {
		name = addMark(name)
	}
	if d.taken == nil {
		d.taken = map[string]bool{}
	}
	name = d.shorten(name)
	d.taken[d.To.Key(name)] = true
	return name
}

// Has reports whether Claim has given a name to an entry, in any spelling that the file
// system takes for the same. It is always false where no name can change.
func (d *Directory) Has(name string) bool { return d.taken[d.To.Key(name)] }
