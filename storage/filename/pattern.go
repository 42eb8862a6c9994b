package filename

import "strings"

// Pattern returns a line of gitignore with its path as snapshots have it. An absolute path
// of Windows is understood on every system. By the rules of Windows backslashes also
// separate names in other lines, unless they protect a character that names there can
// have, or the line begins with a slash.
func (r Rules) Pattern(line string) string {
	if rest, negated := strings.CutPrefix(line, "!"); negated && !strings.HasPrefix(rest, "!") {
		return "!" + r.Pattern(rest)
	}
	if volume, rest := CutVolume(line); volume != "" && (r.Windows || strings.Contains(line, `:\`)) {
		return volume + rest
	}
	if !r.Windows || strings.HasPrefix(line, "/") {
		return line
	}
	out := []byte(line)
	for i, c := range out {
		if c != '\\' {
			continue
		}
		next := line[i+1 : min(i+2, len(line))]
		if protects := strings.ContainsAny(next, "[] ") || i == 0 && strings.ContainsAny(next, "#!"); !protects {
			out[i] = '/'
		}
	}
	return string(out)
}
