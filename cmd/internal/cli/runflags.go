package cli

import "github.com/spf13/pflag"

// runFlags are the options of one run.
type runFlags struct {
	peers   uint32
	jobs    uint32
	timeout string
	memory  string
	inputs  []string
	output  string

	perTask   int
	colsep    string
	csv       bool
	header    string
	null      bool
	pipe      bool
	block     string
	recStart  string
	recEnd    string
	stage     string
	dryRun    bool
	keepOrder bool
	asTheyAre bool
	tag       bool

	joblog       string
	resume       bool
	resumeFailed bool
	retries      uint32
	halt         string
	verify       string
	noCache      bool
	detach       bool
	native       bool
}

// define declares the flags.
func (flags *runFlags) define(f *pflag.FlagSet) {
	f.SetInterspersed(false)
	f.Uint32Var(&flags.peers, "peers", 0, "use at most this `number` of peers (default: any number)")
	f.Uint32VarP(&flags.jobs, "jobs", "j", 0, "run at most this `number` of tasks at once (default: as many as there are slots)")
	f.StringVar(&flags.timeout, "timeout", defaultTimeout, "stop a task that runs longer than this `time`: 30, 30s, 5m, or 200% of the median")
	f.StringVar(&flags.memory, "memory", defaultMemory, "memory `limit` of a task")
	f.StringArrayVar(&flags.inputs, "input", nil, "`file` that every task sees as /in/NAME; may be repeated")
	f.StringVar(&flags.output, "to", "", "`directory` for the files that tasks write to /out, with a directory for each item")

	f.IntVarP(&flags.perTask, "max-replace-args", "N", 0, "give each task `N` items, {1} to {N}; with --pipe, N records; 0: only the number of items counts")
	f.StringVar(&flags.colsep, "colsep", "", "split each item where this regular `expression` matches, into {1}, {2} and so on")
	f.BoolVar(&flags.csv, "csv", false, "read items as the rows of a table that a spreadsheet saved; {city} is the column with that heading")
	f.StringVar(&flags.header, "header", "", "with `:` the first item of each source is its name, or has the names of its columns")
	f.BoolVarP(&flags.null, "null", "0", false, "items in files and on standard input end with a NUL byte")
	f.BoolVar(&flags.pipe, "pipe", false, "split standard input into blocks, and give one to each task on its standard input")
	f.StringVar(&flags.block, "block", "1M", "`size` of the blocks of --pipe")
	f.StringVar(&flags.recStart, "recstart", "", "`text` with which a record of --pipe starts")
	f.StringVar(&flags.recEnd, "recend", `\n`, "`text` with which a record of --pipe ends")
	f.StringVar(&flags.stage, "stage", "", "send the file that the item names, and replace the item by its path below /in; =2 uses the second `source`")
	f.Lookup("stage").NoOptDefVal = stageAll

	f.BoolVarP(&flags.keepOrder, "keep-order", "k", true, "print in the order of the items")
	f.BoolVar(&flags.asTheyAre, "as-they-come", false, "print results as tasks end, in any order")
	f.BoolVar(&flags.tag, "tag", false, "print the item and a tab before each line of output")
	f.BoolVar(&flags.dryRun, "dry-run", false, "show what would run, and which peers would accept it")

	f.StringVar(&flags.joblog, "joblog", "", "log each task to `file`, in GNU parallel's format")
	f.BoolVar(&flags.resume, "resume", false, "skip the tasks that are in --joblog")
	f.BoolVar(&flags.resumeFailed, "resume-failed", false, "skip the tasks that succeeded according to --joblog")
	f.Uint32Var(&flags.retries, "retries", 0, "run a failing task up to this `number` of times")
	f.StringVar(&flags.halt, "halt", "never", "`when` to stop: now or soon, a comma, fail=N, success=N or done=N, where N may be a percentage")
	f.StringVar(&flags.verify, "verify", "none", "`how` to check results: none, quorum=2/3 (2 of 3 sites agree) or adaptive")
	f.BoolVar(&flags.detach, "detach", false, "submit the run as a job that continues without this command, print its id and return; see gotong job")
	f.BoolVar(&flags.native, "native", false, "run a command of the donors' machines, where donors allow it")
	f.BoolVar(&flags.noCache, "no-cache", false, "run tasks again even if their results are remembered")
	keepOldFlag(f, "output", "to")
}
