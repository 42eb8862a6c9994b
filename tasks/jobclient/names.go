package jobclient

import (
	"fmt"
	"path"
	"strings"

	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
)

// maxItemName bounds the name that an item gives a directory.
const maxItemName = 100

// ItemName returns a name for a directory of the results of an item. All but letters,
// digits and ._- is written %XX.
func ItemName(item []byte) string {
	var b strings.Builder
	for i, c := range item {
		plain := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_' || c == '-' || c == '.' && i > 0
		if plain {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
		if b.Len() >= maxItemName {
			return b.String()[:maxItemName]
		}
	}
	return b.String()
}

// ItemOf returns the item of a task as one text.
func ItemOf(t *controlv1.JobTask) string {
	words := make([]string, len(t.Item))
	for i, word := range t.Item {
		words[i] = string(word)
	}
	return strings.Join(words, " ")
}

// Names gives each task of a job a directory of its own.
type Names struct {
	Steps bool           // a directory for each step
	Rules filename.Rules // of the file system that gets the directories
	taken map[string]bool
}

// DirOf returns the directory of a task, with slashes: its item, or its number if there is
// none. If another task has that name already, ~INDEX is added.
func (n *Names) DirOf(t *controlv1.JobTask) string {
	name := FitName(n.Rules, ItemName([]byte(ItemOf(t))))
	if name == "" {
		name = fmt.Sprint(t.Index)
	}
	if n.Steps {
		name = path.Join(FitName(n.Rules, ItemName([]byte(t.Step))), name)
	}
	if n.taken[n.Rules.Key(name)] {
		name = fmt.Sprintf("%s~%d", name, t.Index)
	}
	if n.taken == nil {
		n.taken = map[string]bool{}
	}
	n.taken[n.Rules.Key(name)] = true
	return name
}
