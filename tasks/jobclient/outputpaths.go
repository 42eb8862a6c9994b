package jobclient

import (
	"fmt"
	"path"
	"strings"

	"gotong/storage/filename"
)

// FitName returns a name that a file system can hold, changed as a restore would.
func FitName(rules filename.Rules, name string) string {
	return (&filename.Directory{To: rules}).Claim(name)
}

// OutputPaths gives the files of one task paths that a file system can hold and tell
// apart. Guests name their files by the same rules on every system.
type OutputPaths struct {
	rules  filename.Rules
	fitted map[string]string // by the guest's path
	taken  map[string]int    // how often a path was wanted, by its key
}

// NewOutputPaths returns the paths for one task.
func NewOutputPaths(rules filename.Rules) *OutputPaths {
	return &OutputPaths{rules: rules, fitted: map[string]string{"": ""}, taken: map[string]int{}}
}

// Fit returns the path for a clean, relative path with slashes, the same each time. A
// name that the file system would take for an earlier one gets ~N before its extension.
func (p *OutputPaths) Fit(given string) string {
	if fitted, ok := p.fitted[given]; ok {
		return fitted
	}
	dir, name := path.Split(given)
	dir, extension := p.Fit(strings.TrimSuffix(dir, "/")), path.Ext(name)
	fitted := path.Join(dir, FitName(p.rules, name))
	for wanted := p.rules.Key(fitted); p.taken[p.rules.Key(fitted)] > 0; {
		p.taken[wanted]++
		numbered := fmt.Sprintf("%s~%d%s", strings.TrimSuffix(name, extension), p.taken[wanted], extension)
		fitted = path.Join(dir, FitName(p.rules, numbered))
	}
	p.fitted[given], p.taken[p.rules.Key(fitted)] = fitted, 1
	return fitted
}
