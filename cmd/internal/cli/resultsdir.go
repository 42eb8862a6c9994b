package cli

import (
	"errors"
	"io"
	"path/filepath"

	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
	"gotong/tasks/jobclient"
)

// resultsDir writes results to a directory.
type resultsDir struct {
	*taskFiles
	names jobclient.Names
	now   string // directory of the task whose output is being received
}

func openResultsDir(dir string, steps bool, notes io.Writer) (*resultsDir, error) {
	files, err := openTaskFiles(dir, notes)
	if err != nil {
		return nil, err
	}
	return &resultsDir{taskFiles: files, names: jobclient.Names{Steps: steps, Rules: filename.Local}}, nil
}

func (d *resultsDir) writeTask(t *controlv1.JobTask) error {
	d.now = filepath.FromSlash(d.names.DirOf(t))
	if err := d.root.MkdirAll(d.now, 0o755); err != nil {
		return err
	}
	return errors.Join(
		d.root.WriteFile(filepath.Join(d.now, stdoutFile), t.Stdout, 0o644),
		d.root.WriteFile(filepath.Join(d.now, "stderr"), t.Stderr, 0o644),
	)
}

const stdoutFile = "stdout"

// writeStdout writes one piece of a large standard output, which comes after its task.
func (d *resultsDir) writeStdout(piece *controlv1.RunOutput) error {
	return d.writeTo(filepath.Join(d.now, stdoutFile), piece)
}

// writeOutput writes one piece of a file. All pieces of a file come one after the other.
func (d *resultsDir) writeOutput(piece *controlv1.RunOutput) error {
	return d.writePiece(filepath.Join(d.now, "out"), piece)
}
