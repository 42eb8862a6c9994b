package cli

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
	"gotong/tasks/jobclient"
)

// outputDir writes the files that tasks wrote to /out.
type outputDir struct {
	*taskFiles
	items bool              // each item has a directory of its own
	first map[uint64]uint64 // by hash of a directory name: the number of the task that has it, from 1
	seed  maphash.Seed
	item  string // directory of the task whose files are being received
}

func openOutputDir(dir string, items bool, notes io.Writer) (*outputDir, error) {
	files, err := openTaskFiles(dir, notes)
	if err != nil {
		return nil, err
	}
	return &outputDir{taskFiles: files, items: items, first: map[uint64]uint64{}, seed: maphash.MakeSeed()}, nil
}

// reserveDir records the directory name of a task. It must be called for all tasks in their
// order, also for those that do not run again. So a task has the same directory whichever
// task ends first, and in a resumed run.
func (o *outputDir) reserveDir(task runItem) {
	hash := o.hashName(jobclient.ItemName([]byte(strings.Join(task.values, " "))))
	if _, taken := o.first[hash]; !taken {
		o.first[hash] = task.seq
	}
}

// beginTask selects the directory for the files of a task. Its name is the item: bytes outside
// [A-Za-z0-9._-] and a leading dot are written as %XX, and the name is cut at 100
// bytes. If an earlier task has the same name, ~INDEX is added.
func (o *outputDir) beginTask(t *controlv1.RunTask) {
	if !o.items {
		return
	}
	o.item = jobclient.ItemName(t.Item)
	if o.item == "" || o.first[o.hashName(o.item)] != t.Index+1 {
		o.item = fmt.Sprintf("%s~%d", o.item, t.Index)
	}
	o.item = jobclient.FitName(filename.Local, o.item)
}

// earlierFiles returns the names in the directory of the task that has just begun, and that
// directory.
func (o *outputDir) earlierFiles() (dir string, names []string) {
	entries, _ := fs.ReadDir(o.root.FS(), cmp.Or(o.item, ".")) // mostly it does not exist
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return filepath.Join(o.root.Name(), o.item), names
}

// hashName returns the same for names that this system takes for the same.
func (o *outputDir) hashName(name string) uint64 {
	return maphash.String(o.seed, filename.Local.Key(name))
}

// writeOutput writes one piece of a file, or makes a directory.
func (o *outputDir) writeOutput(piece *controlv1.RunOutput) error {
	return o.writePiece(o.item, piece)
}
