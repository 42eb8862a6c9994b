package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"gotong/grid/settings"
	controlv1 "gotong/proto/control/v1"
	"gotong/tasks"
	"gotong/tasks/batch"
	"gotong/tasks/jobfile"
)

const (
	defaultTimeout = "10m"
	// wallTimeout bounds tasks whose time limit is a share of the median. It is the
	// default limit of donors.
	wallTimeout   = time.Hour
	defaultMemory = "256MiB"
)

func (a *app) runCommand() *cobra.Command {
	var flags runFlags
	c := &cobra.Command{
		Use:   "run [flags] MODULE.wasm|--native -- COMMAND [ARGS…] [::: ITEMS…]",
		Short: "Run a WASI program on the grid, once or once for each item",
		Long: `Run sends a WASI preview 1 module to free slots of friends' peers and your own, and
runs it once, or once for each item, as GNU parallel does. Items are the arguments
after ":::", the lines of the files after "::::", or the lines of standard input if
that is a pipe or a file. Several sources are combined, each item with each; ":::+"
and "::::+" link a source with the one before it. On Windows, whose shells do not, run
itself expands * and ? after these marks.

In ARGS {} is replaced by the item, {.} by the item without its extension, {/} by
its file name, {//} by its directory, {/.} by its file name without extension, {#}
by the number of the task, {2} by the value of the second source, and so on: {2/.}.
If ARGS has none of these, the item is appended.

A task can read the --input files, and with --stage the file that its item names,
under /in, and can write files under /out. It has no network, no environment and no
other files of the machine. Output is printed in the order of the items. The exit
code is 0 if that of every task is, or if --halt success=N found that many.

With --native the first of ARGS is a command of the donors' Linux machines instead,
which runs in bubblewrap where a donor allows that (donate.native).

Ctrl-C stops the run and says what was running; a second Ctrl-C ends the command at
once.`,
		Example: `  gotong run prog.wasm --verbose
  gotong run --timeout 30s --memory 64MiB thumb.wasm -s 200 {} ::: 1 2 3
  find src -name '*.c' | gotong run --stage --tag wc.wasm -l {}
  gotong run sweep.wasm {1} {2} ::: $(seq 100) ::: fast slow
  gotong run --pipe --block 10M grep.wasm error < big.log
  gotong job results $(gotong run --detach sweep.wasm ::: $(seq 100)) --to sweep
  gotong run --joblog log --resume --to results count.wasm ::: $(seq 100)`,
		Args: minimumArgs(1),
	}
	flags.define(c.Flags())
	c.SetFlagErrorFunc(runFlagError)
	c.RunE = func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("keep-order") && flags.keepOrder && flags.asTheyAre {
			return usageError(c, errors.New("--keep-order and --as-they-come exclude each other"))
		}
		r, err := a.planRun(flags, c.Flags().Changed, args)
		if err != nil {
			return usageError(c, err)
		}
		if flags.detach {
			if err := r.checkDetachable(c.Flags().Changed); err != nil {
				return usageError(c, err)
			}
			return a.withPeer(c.Context(), r.submitDetached)
		}
		return a.withPeer(c.Context(), r.runAttached)
	}
	return c
}

// clientRun is one run as the command sees it.
type clientRun struct {
	app      *app
	flags    runFlags
	start    *controlv1.RunStart
	module   []string // its path; empty for a native command
	files    []string // to send, the module first
	template *batch.Template
	plan     *batch.Plan     // of items; nil if there are none
	open     batch.Opener    // of its sources
	splitter *batch.Splitter // of --pipe; nil without it
	stage    stagePlan
	done     loggedTasks // before this run
	skipped  int
	log      *joblog
	outputs  *outputDir
	show     *runScreen
	printing *controlv1.RunTask // its large standard output is being received; nil if there is none
	text     *guestWriter       // writes that output
	unlogged *controlv1.RunTask // not logged yet, because more of its files may come; nil if there is none
}

// planRun checks the command line; changed tells whether a flag was given.
func (a *app) planRun(flags runFlags, changed func(string) bool, args []string) (*clientRun, error) {
	r := &clientRun{app: a, flags: flags, start: &controlv1.RunStart{
		Peers: flags.peers, AtOnce: flags.jobs, Outputs: flags.output != "", AsTheyCome: flags.asTheyAre || !flags.keepOrder,
		Retries: flags.retries, Halt: flags.halt, Verify: flags.verify, NoCache: flags.noCache, DryRun: flags.dryRun, Native: flags.native,
	}}
	if err := r.parseLimits(); err != nil {
		return nil, err
	}
	if _, err := batch.ParseHalt(flags.halt); err != nil {
		return nil, err
	}
	if _, err := tasks.ParseVerify(flags.verify); err != nil {
		return nil, err
	}
	for name, path := range map[string]string{"to": flags.output, "joblog": flags.joblog} {
		if changed(name) && path == "" { // probably an unset shell variable
			return nil, fmt.Errorf("--%s is empty", name)
		}
	}
	if (flags.resume || flags.resumeFailed) && flags.joblog == "" {
		return nil, errors.New("--resume needs the --joblog of the run to resume")
	}
	if changed("header") && flags.header != ":" {
		return nil, errors.New("--header takes a colon, as in GNU parallel: --header :")
	}
	if !flags.native {
		if batch.IsMark(args[0]) {
			return nil, fmt.Errorf("there is no program before %s", args[0])
		}
		r.module, args = args[:1], args[1:]
	}
	if runtime.GOOS == "windows" { // whose shells leave patterns to the program
		args = batch.ExpandSources(args)
	}
	command, sources, err := batch.SplitArgs(args)
	if err != nil {
		return nil, err
	}
	if flags.native && len(command) == 0 {
		return nil, errors.New("--native needs a command")
	}
	if err := r.planItems(sources, changed); err != nil {
		return nil, err
	}
	if r.plan != nil {
		if command, r.open, err = r.plan.NameColumns(command, r.openSource); err != nil {
			return nil, err
		}
	}
	repeat := changed("max-replace-args") && !flags.pipe
	if r.start.HasItems {
		if r.template, err = batch.ParseTemplate(command, repeat); err != nil {
			return nil, err
		}
	}
	r.start.Repeat = repeat
	for _, word := range command {
		r.start.Args = append(r.start.Args, []byte(word))
	}
	return r, r.checkSharedFiles()
}

func (r *clientRun) parseLimits() error {
	var memory settings.Size
	if err := memory.UnmarshalText([]byte(r.flags.memory)); err != nil {
		return fmt.Errorf("--memory: %w", err)
	}
	r.start.MemoryBytes = uint64(memory)
	if share, ok := strings.CutSuffix(r.flags.timeout, "%"); ok {
		percent, err := strconv.ParseFloat(share, 64)
		if err != nil || !(percent >= 1 && percent <= 1e6) {
			return fmt.Errorf("--timeout %s is not a percentage of the median run time", r.flags.timeout)
		}
		r.start.TimeoutPercent = uint32(percent)
		r.start.TimeoutMillis = wallTimeout.Milliseconds()
		return nil
	}
	limit, err := time.ParseDuration(r.flags.timeout)
	if seconds, notSeconds := strconv.ParseFloat(r.flags.timeout, 64); notSeconds == nil {
		limit, err = time.Duration(seconds*float64(time.Second)), nil
	}
	if err != nil {
		return fmt.Errorf("--timeout %q is neither a time like 30s nor a percentage", r.flags.timeout)
	}
	if limit <= 0 {
		return fmt.Errorf("--timeout %s is not positive", r.flags.timeout)
	}
	r.start.TimeoutMillis = max(1, limit.Milliseconds())
	return nil
}

// planItems decides where the items come from.
func (r *clientRun) planItems(sources []batch.Source, changed func(string) bool) error {
	flags := r.flags
	var err error
	if r.stage, err = parseStage(flags.stage); err != nil {
		return err
	}
	if flags.perTask < 0 {
		return fmt.Errorf("-N %d is negative", flags.perTask)
	}
	if flags.pipe {
		if len(sources) > 0 || r.stage.isSet() || flags.colsep+flags.header != "" || flags.csv {
			return errors.New("--pipe takes standard input alone: no items, no --stage, no columns")
		}
		return r.pipeBlocks(changed)
	}
	switch {
	case len(sources) > 0:
	case hasInput(r.app.stdin):
		sources = []batch.Source{{Path: batch.StandardInput}}
	case r.stage.isSet():
		return errors.New("--stage sends the files that items name, but there are no items")
	default:
		return nil
	}
	r.start.HasItems = true
	r.plan = &batch.Plan{Sources: sources, PerTask: flags.perTask, NoValues: changed("max-replace-args") && flags.perTask == 0, Null: flags.null,
		Header: flags.header != "", Legacy: r.app.legacyOnce()}
	if err := r.plan.SetColumns(flags.colsep, flags.csv); err != nil {
		return fmt.Errorf("--colsep: %w", err)
	}
	return nil
}

func (r *clientRun) pipeBlocks(changed func(string) bool) error {
	if !hasInput(r.app.stdin) {
		return errors.New("--pipe splits standard input, which is neither a pipe nor a file")
	}
	block, err := batch.ParseSize(r.flags.block)
	if err != nil {
		return fmt.Errorf("--block: %w", err)
	}
	s := &batch.Splitter{Block: block, Records: r.flags.perTask, RecordStart: batch.Unescape(r.flags.recStart), RecordEnd: batch.Unescape(r.flags.recEnd)}
	if changed("recstart") && !changed("recend") {
		s.RecordEnd = ""
	}
	r.splitter, r.start.HasItems = s, true
	return s.Validate()
}

// hasInput reports whether standard input has something to read: it is neither a terminal
// nor /dev/null.
func hasInput(stdin any) bool {
	f, ok := stdin.(*os.File)
	if !ok {
		return stdin != nil
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice == 0
}

// checkSharedFiles checks the files that all tasks get.
func (r *clientRun) checkSharedFiles() error {
	r.files = slices.Concat(r.module, r.flags.inputs)
	names := map[string]string{}
	for i, file := range r.files {
		info, err := os.Stat(file)
		if errors.Is(err, os.ErrNotExist) && i < len(r.module) {
			return fmt.Errorf("there is no file %s: run takes a WASM module, or an ordinary command after --native, where donors allow it", file)
		}
		if err != nil {
			return err
		}
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file", file)
		}
		name := filepath.Base(file)
		if other, ok := names[name]; ok && i >= len(r.module) {
			return fmt.Errorf("--input %s and %s would both be /in/%s", other, file, name)
		}
		if i >= len(r.module) {
			names[name] = file
		}
		r.start.Files = append(r.start.Files, &controlv1.RunFile{Name: name})
	}
	r.stage.common = names
	for _, file := range r.module {
		if err := jobfile.CheckModule(file, file, "--native"); err != nil {
			return err
		}
	}
	return nil
}

// runAttached sends the run to the peer and shows what comes back.
func (r *clientRun) runAttached(ctx context.Context, peer controlv1.ControlClient) (err error) {
	if err := r.openFiles(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.closeFiles()) }()
	call := r.newCall(ctx, peer)
	defer call.close()
	if err := call.start(); err != nil {
		return err
	}
	// If the peer ended the run, Recv returns the reason, so errSend is ignored here.
	if err := r.sendRun(call); err != nil && !errors.Is(err, errSend) {
		return call.explainError(err)
	}
	if r.flags.dryRun {
		return r.showPlan(call)
	}
	return r.followEvents(call)
}

func (r *clientRun) openFiles() error {
	if r.flags.dryRun {
		return nil
	}
	var err error
	if r.flags.joblog != "" {
		if r.log, r.done, err = openJoblog(r.flags.joblog, r.flags.resume, r.flags.resumeFailed); err != nil {
			return err
		}
	}
	if r.flags.output != "" {
		r.outputs, err = openOutputDir(r.flags.output, r.start.HasItems, r.app.stderr)
	}
	return err
}

func (r *clientRun) closeFiles() error {
	if r.outputs != nil {
		r.outputs.close()
	}
	if r.log != nil {
		return r.log.close()
	}
	return nil
}
