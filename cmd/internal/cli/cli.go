// Package cli is the command line of gotong: one file for each command with its
// flags, its run function and its output.
//
// Rules of output: results go to standard output, everything else to standard
// error. With --json a query prints one document and long work prints one
// document a line. Progress and questions appear on a terminal only. Text from
// other peers is escaped before it is printed.
// Every error says what failed, what it means for the user's data, and what to
// try next; its class is the exit code.
package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"gotong/cmd/internal/config"
	"gotong/cmd/internal/screen"
)

// output is where results go, and how they are written.
type output struct {
	console
	stdout io.Writer
	json   bool
}

// app has the streams and options that all commands share.
type app struct {
	output

	home       string
	phraseFile string   // for commands that sometimes need the phrase
	partFiles  []string // instead of it, for some of them
}

// Cobra would refuse every command that the Explorer of Windows starts, as for a shortcut.
func init() { cobra.MousetrapHelpText = "" }

// Main runs one command line and returns its exit code.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if code, ok := runHidden(args, stdin, stdout); ok {
		return code
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	a := &app{output: output{console: console{stdin: stdin, stderr: stderr, interrupted: ctx.Done()}, stdout: stdout}}
	screen.UseEscapes(stderr) // for lines of progress
	root := a.rootCommand()
	clicked := len(args) == 0 && isTerminal(stdin) && isTerminal(stdout) && screen.HasOwnWindow()
	if clicked {
		root.RunE = func(c *cobra.Command, _ []string) error { return startAndOpenPage(c.Context(), a) }
	}
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitOK
	}
	f := failureOf(err)
	if ctx.Err() != nil && (f.code == exitFailed || f.code == exitTemporary || errors.Is(err, errInterrupted)) {
		f = interruptedFailure(err)
	}
	a.printFailure(f)
	if clicked {
		_, _ = a.askLine("Press Enter to close this window. ") // it closes either way
	}
	return f.code
}

func (a *app) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "gotong",
		Short: "Keep backups on friends' computers and run batches on them, with no server",
		Long: `gotong joins friends' computers into a grid, without a server. Peers keep encrypted,
Reed-Solomon coded shards of each other's backups, and run sandboxed tasks for each
other.

Start with "gotong demo". To make a grid of your own: "gotong init", "gotong up",
"gotong invite"; a friend runs "gotong join CODE" and "gotong up". Then
"gotong backup --every 1d ~/Documents" keeps a folder safe from now on.

Exit codes: 0 ok, 1 failed, 2 usage, 3 finished with items skipped, 4 too few
peers or too little redundancy, 10 not set up or peer not running, 11 busy,
12 wrong phrase, 13 refused by policy or quota, 65 data corrupt,
75 temporary: retry, 130 interrupted.`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return unknownCommand(c, args[0])
			}
			return nil
		},
		RunE: func(*cobra.Command, []string) error {
			_, err := io.WriteString(a.stdout, firstWords)
			return err
		},
		SilenceErrors:     true,
		SilenceUsage:      true,
		PersistentPreRunE: func(c *cobra.Command, _ []string) error { return a.resolveHome(c) },
	}
	root.PersistentFlags().StringVar(&a.home, "home", "", "`directory` of this peer (default: $GOTONG_HOME, else the usual place of this system)")
	root.PersistentFlags().BoolVar(&a.json, "json", false, "print JSON")
	root.PersistentFlags().StringVar(&a.phraseFile, "phrase-file", "", "`file` with the recovery phrase, - for standard input: to read snapshots on a write-only device, for drill and recovery-sheet")
	root.SetFlagErrorFunc(flagError)
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetHelpCommand(helpCommand())
	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Begin:", []*cobra.Command{a.demoCommand(), a.initCommand(), a.inviteCommand(), a.joinCommand(), a.upCommand(), a.stopCommand(), a.serviceCommand()}},
		{"Keep backups:", []*cobra.Command{a.backupCommand(), a.restoreCommand(), a.snapshotsCommand(), a.findCommand(), a.lsCommand(), a.catCommand(), a.diffCommand(),
			a.mountCommand(), a.forgetCommand(), a.pruneCommand(), a.statsCommand()}},
		{"Be ready to lose this machine:", []*cobra.Command{a.recoverySheetCommand(), a.drillCommand(), a.checkCommand(), a.recoverCommand()}},
		{"Give disk and processors:", []*cobra.Command{a.pauseCommand(), a.resumeCommand(), a.allowCommand(), a.dropCommand(), a.trashCommand(), a.sandboxCommand()}},
		{"Run batches on friends' machines:", []*cobra.Command{a.runCommand(), a.submitCommand(), a.jobsCommand(), a.jobCommand()}},
		{"See how things are, and change them:", []*cobra.Command{a.statusCommand(), a.webCommand(), a.peersCommand(), a.doctorCommand(), a.notifyCommand(), a.configCommand(),
			a.removeCommand(), a.leaveCommand(), a.versionCommand(), a.completionCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, c := range group.commands {
			c.GroupID = group.title
			root.AddCommand(c)
		}
		root.SetHelpCommandGroupID(group.title) // the last one
	}
	root.AddCommand(manCommand())
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", ".FlagUsagesWrapped "+strconv.Itoa(helpWidth)))
	fitHelp(root)
	return root
}

// resolveHome makes the home directory absolute, so that other processes can use it.
func (a *app) resolveHome(c *cobra.Command) error {
	if a.home == "" && c.Flags().Changed("home") { // an unset variable of a script must not mean the default home
		return usageError(c, errors.New("--home is empty"))
	}
	var err error
	if a.home == "" {
		a.home, err = config.DefaultHome()
	} else {
		a.home, err = absolutePath(a.home)
	}
	return err
}

// usageError returns the failure of a command that was typed wrongly, unless err is a failure
// that says more.
func usageError(c *cobra.Command, err error) error {
	if f := (*failure)(nil); errors.As(err, &f) {
		return f
	}
	return &failure{code: exitUsage, what: err.Error(), next: c.CommandPath() + " --help", cause: err}
}

var (
	errNoTerminal  = errors.New("no terminal to ask on")
	errInterrupted = errors.New("interrupted at a question")
)
