package cli

import (
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
	"gotong/tasks/jobclient"
)

// maxRenameNotes bounds the changed names that are reported one by one.
const maxRenameNotes = 10

// taskFiles writes the files of tasks below a directory. Names come from guests, so all
// files are opened through os.Root and stay inside it.
type taskFiles struct {
	root    *os.Root
	file    *os.File // being received
	taskDir string   // to which paths belongs
	paths   *jobclient.OutputPaths
	notes   io.Writer
	renamed int
}

// openTaskFiles creates dir if needed. Names that must be changed are reported to notes.
// The caller closes the result.
func openTaskFiles(dir string, notes io.Writer) (*taskFiles, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &taskFiles{root: root, notes: notes}, nil
}

func (f *taskFiles) close() {
	if f.file != nil {
		f.file.Close()
	}
	f.root.Close()
	if f.renamed > maxRenameNotes {
		tell(f.notes, "%d files in all got names that this system can hold\n", f.renamed)
	}
}

// writePiece writes one piece of a file of /out, or makes a directory, below the directory
// of its task. All pieces of a task come one after the other.
func (f *taskFiles) writePiece(taskDir string, piece *controlv1.RunOutput) error {
	if f.paths == nil || taskDir != f.taskDir {
		f.taskDir, f.paths = taskDir, jobclient.NewOutputPaths(filename.Local)
	}
	given := path.Clean("/" + piece.Path)[1:]
	fitted := f.paths.Fit(given)
	name := filepath.Join(taskDir, filepath.FromSlash(fitted))
	if piece.Dir {
		return f.root.MkdirAll(name, 0o755)
	}
	if piece.First && fitted != given {
		if f.renamed++; f.renamed <= maxRenameNotes {
			tell(f.notes, "/out/%s cannot have this name here, and is saved as %s\n", printable(given), printable(name))
		}
	}
	return f.writeTo(name, piece)
}

// writeTo writes one piece of the named file.
func (f *taskFiles) writeTo(name string, piece *controlv1.RunOutput) (err error) {
	if piece.First {
		if err := f.root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if f.file, err = f.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644); err != nil {
			return err
		}
	}
	if f.file == nil {
		return fmt.Errorf("output %s: a piece without a beginning", printable(piece.Path))
	}
	if _, err := f.file.Write(piece.Data); err != nil {
		return err
	}
	if piece.Last {
		err = f.file.Close()
		f.file = nil
	}
	return err
}
