package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// parallelFlags says what to use instead of options of GNU parallel that gotong run does
// not have.
var parallelFlags = map[string]string{
	"a": filesMark, "arg-file": filesMark,
	"n": itemsPerTask, "max-args": itemsPerTask,
	"results": "--to DIR keeps files; with --detach, gotong job results --to DIR keeps printed output too",
	"bar":     progressShown, "eta": progressShown, "progress": progressShown,
	"u": outputWhole, "ungroup": outputWhole, "lb": outputWhole, "line-buffer": outputWhole, "group": outputWhole,
	"S": peersWork, "sshlogin": peersWork, "slf": peersWork, "sshloginfile": peersWork,
	"transferfile": "--stage sends the file that an item names", "basefile": "--input sends a file to all tasks",
	"return": "--to DIR keeps the files that tasks write to /out",
}

const (
	itemsPerTask  = "-N sets how many items each task gets"
	filesMark     = "files with items follow ::::, at the end"
	progressShown = "progress and the remaining time are shown automatically on a terminal"
	outputWhole   = "the output of a task is printed when it has ended; --as-they-come prints in any order"
	peersWork     = "the peers of the grid do the work: gotong run --dry-run lists them"
)

// runFlagError is like flagError, with help for users of GNU parallel.
func runFlagError(c *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) {
		if instead, ok := parallelFlags[unknown.GetSpecifiedName()]; ok {
			return usageError(c, fmt.Errorf("%w; %s", err, instead))
		}
	}
	return flagError(c, err)
}
