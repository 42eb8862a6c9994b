package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"gotong/grid/control"
	controlv1 "gotong/proto/control/v1"
	"gotong/tasks/jobclient"
)

func (a *app) jobLogsCommand() *cobra.Command {
	var follow bool
	var step string
	c := &cobra.Command{
		Use:   "logs JOB",
		Short: "Print the output of a job's tasks",
		Long: `Logs prints standard output and standard error of the finished tasks, in the order
of the tasks. With -f it waits for the others and prints their output as they
finish, until the job is over.`,
		Example: "  gotong job logs 3fa9\n  gotong job logs -f 3fa9 --json",
		Args:    exactArgs(1),
	}
	c.Flags().BoolVarP(&follow, "follow", "f", false, "wait for tasks that are still running")
	c.Flags().StringVar(&step, "step", "", "only tasks of this `step`")
	c.RunE = func(c *cobra.Command, args []string) error {
		return a.withPeer(c.Context(), func(ctx context.Context, peer controlv1.ControlClient) error {
			p := jobPrinter{app: a}
			return a.eachJobEvent(ctx, peer, &controlv1.JobResultsRequest{Job: args[0], Follow: follow, Step: step}, func(e *controlv1.JobEvent) error {
				switch {
				case e.GetTask() != nil:
					return p.printTask(e.GetTask())
				case e.GetStdout() != nil:
					return p.printStdout(e.GetStdout())
				}
				return nil
			})
		})
	}
	return c
}

// eachJobEvent calls f with every message of a job's results.
func (a *app) eachJobEvent(ctx context.Context, peer controlv1.ControlClient, r *controlv1.JobResultsRequest, f func(*controlv1.JobEvent) error) error {
	stream, err := peer.JobResults(ctx, r)
	if err != nil {
		return err
	}
	return control.EachMessage(stream, f)
}

// jobTaskJSON is one result in JSON.
type jobTaskJSON struct {
	taskJSON
	Step     string   `json:"step"`
	Items    []string `json:"items"`
	Name     string   `json:"peer_name,omitempty"`
	Engine   string   `json:"engine,omitempty"`
	Attempts uint32   `json:"attempts"`
	Checked  bool     `json:"checked"`
	Invalid  string   `json:"invalid,omitempty"`
}

func newJobTaskJSON(t *controlv1.JobTask) jobTaskJSON {
	out := jobTaskJSON{
		taskJSON: taskJSON{
			Type: "task", Index: t.Index, Item: jobclient.ItemOf(t), Peer: t.Peer, State: t.State, ExitCode: int32(t.ExitCode), Seconds: t.Seconds, Why: t.Why,
			Remembered: t.Remembered,
		},
		Step: t.Step, Items: []string{}, Name: t.PeerName, Engine: t.Engine, Attempts: t.Attempts, Checked: t.Checked, Invalid: t.Invalid,
	}
	for _, word := range t.Item {
		out.Items = append(out.Items, string(word))
	}
	out.setOutput(t.Stdout, t.StdoutBytes, t.Stderr)
	return out
}

// jobPrinter prints results of a job.
type jobPrinter struct {
	app  *app
	now  *controlv1.JobTask // its large standard output is being received; nil if there is none
	text guestWriter        // writes that output
}

func (p *jobPrinter) printTask(t *controlv1.JobTask) error {
	if p.app.json {
		if err := p.app.printJSON(newJobTaskJSON(t)); err != nil {
			return err
		}
	}
	p.now, p.text = t, guestWriter{w: p.app.stdout, write: writeTo}
	if t.StdoutBytes > 0 {
		return nil
	}
	return p.printStdout(&controlv1.RunOutput{Data: t.Stdout, Index: t.Index, Last: true})
}

// printStdout prints a piece of the standard output. After the last piece it prints the rest of
// the result.
func (p *jobPrinter) printStdout(piece *controlv1.RunOutput) error {
	t := p.now
	switch {
	case t == nil || piece.Index != t.Index:
		return errors.New("the peer sent output without its task")
	case p.app.json && t.StdoutBytes > 0:
		return p.app.printJSON(newStdoutJSON(piece))
	case p.app.json:
		return nil
	}
	if err := p.text.writePiece(piece.Data, piece.Last); err != nil || !piece.Last {
		return err
	}
	p.now = nil
	stderr := guestWriter{w: p.app.stderr, write: writeTo}
	if err := stderr.writePiece(t.Stderr, true); err != nil {
		return err
	}
	p.app.printJobFault(t)
	return nil
}

// printJobFault prints what is wrong with a result, if anything is.
func (o *output) printJobFault(t *controlv1.JobTask) {
	name := fmt.Sprintf("%s %d", printable(t.Step), t.Index)
	if item := jobclient.ItemOf(t); item != "" {
		name += " (" + printable(item) + ")"
	}
	switch {
	case t.Invalid != "":
		fmt.Fprintf(o.stderr, "%s: cannot be trusted: %s\n", name, printable(t.Invalid))
	case t.State == "done":
	case t.Why != "":
		fmt.Fprintf(o.stderr, "%s: %s: %s\n", name, t.State, printable(t.Why))
	default:
		fmt.Fprintf(o.stderr, "%s: %s, exit code %d\n", name, t.State, t.ExitCode)
	}
}

func (a *app) jobWaitCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "wait JOB",
		Short: "Wait until a job is over",
		Long: `Wait returns when the job is over: with exit code 0 if it is done, 1 if it failed
and 130 if it was cancelled.`,
		Example: "  gotong job wait 3fa9 && gotong job results 3fa9 --to results",
		Args:    exactArgs(1),
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		return a.withPeer(c.Context(), func(ctx context.Context, peer controlv1.ControlClient) error {
			stream, err := peer.WatchJob(ctx, &controlv1.JobRequest{Job: args[0]})
			if err != nil {
				return err
			}
			var last *controlv1.JobInfo
			shown := isTerminal(a.stderr) && !a.json
			err = control.EachMessage(stream, func(j *controlv1.JobInfo) error {
				last = j
				if shown {
					fmt.Fprintf(a.stderr, "\r\x1b[K%s", jobSentence(j))
				}
				return nil
			})
			if shown {
				fmt.Fprint(a.stderr, "\r\x1b[K")
			}
			if err != nil {
				return err
			}
			return a.jobOutcome(last)
		})
	}
	return c
}

// jobOutcome prints how a job ended, and returns a failure unless it is done.
func (a *app) jobOutcome(j *controlv1.JobInfo) error {
	if j == nil {
		return errors.New("the peer did not send the state of the job")
	}
	if a.json {
		if err := a.printJSON(documentOf(j)); err != nil {
			return err
		}
	} else if j.State == "done" {
		fmt.Fprintln(a.stdout, jobSentence(j))
	}
	f := &failure{code: exitFailed, what: jobSentence(j), meaning: "existing results can still be fetched", next: "gotong job logs " + j.Id[:12] + ", then gotong job retry " + j.Id[:12]}
	switch j.State {
	case "done":
		return nil
	case "cancelled":
		f.code, f.next = exitInterrupted, "gotong job retry "+j.Id[:12]+" to continue"
	}
	return f
}

func (a *app) jobResultsCommand() *cobra.Command {
	var to, step string
	c := &cobra.Command{
		Use:   "results JOB --to DIR",
		Short: "Fetch the results of a job",
		Long: `Results writes the results of a job to a directory. Each item gets a directory with
its name, with the files stdout and stderr and the directory out; if the job has
several steps, each step has a directory above them. Every result is verified: it
must be signed by the worker that the job names. The exit code is 3 if results are
missing or cannot be verified.`,
		Example: "  gotong job results 3fa9 --to results\n  gotong job results 3fa9 --to results --step render",
		Args:    exactArgs(1),
	}
	c.Flags().StringVar(&to, "to", "", "`directory` for the results; it is created if missing")
	c.Flags().StringVar(&step, "step", "", "only results of this `step`")
	c.RunE = func(c *cobra.Command, args []string) error {
		if to == "" {
			return usageError(c, errors.New("--to is missing: the directory for the results"))
		}
		return a.withPeer(c.Context(), func(ctx context.Context, peer controlv1.ControlClient) error {
			job, err := peer.Job(ctx, &controlv1.JobRequest{Job: args[0]})
			if err != nil {
				return err
			}
			return a.fetchResults(ctx, peer, job, to, step)
		})
	}
	return c
}

// resultsJSON is the summary of fetched results.
type resultsJSON struct {
	Type    string `json:"type"`
	Job     string `json:"job"`
	State   string `json:"state"`
	Tasks   uint64 `json:"tasks"`
	Written uint64 `json:"written"`
	Files   uint64 `json:"files"`
	Failed  uint64 `json:"failed"`
	Missing uint64 `json:"missing"`
	Invalid uint64 `json:"invalid"`
}

func (a *app) fetchResults(ctx context.Context, peer controlv1.ControlClient, job *controlv1.JobInfo, to, step string) error {
	dir, err := openResultsDir(to, len(job.Steps) > 1, a.stderr)
	if err != nil {
		return err
	}
	defer dir.close()
	sum := resultsJSON{Type: "summary", Job: job.Id}
	for _, s := range job.Steps {
		if step == "" || s.Name == step {
			sum.Tasks += s.Tasks
		}
	}
	err = a.eachJobEvent(ctx, peer, &controlv1.JobResultsRequest{Job: job.Id, Outputs: true, Step: step}, func(e *controlv1.JobEvent) error {
		switch {
		case e.GetTask() != nil:
			t := e.GetTask()
			if t.State != "done" {
				sum.Failed++
			}
			if t.Invalid != "" {
				sum.Invalid++
				a.printJobFault(t)
				return nil
			}
			sum.Written++
			return dir.writeTask(t)
		case e.GetStdout() != nil:
			return dir.writeStdout(e.GetStdout())
		case e.GetOutput() != nil:
			if e.GetOutput().First {
				sum.Files++
			}
			return dir.writeOutput(e.GetOutput())
		case e.GetEnd() != nil:
			sum.State = e.GetEnd().State
		}
		return nil
	})
	if err != nil {
		return err
	}
	sum.Missing = sum.Tasks - min(sum.Tasks, sum.Written+sum.Invalid)
	return a.printFetched(sum, to)
}

func (o *output) printFetched(sum resultsJSON, to string) error {
	if o.json {
		if err := o.printJSON(sum); err != nil {
			return err
		}
	} else {
		fmt.Fprintf(o.stdout, "%s and %s written to %s", countText(sum.Written, "result", "results"), countText(sum.Files, "file", "files"), to)
		if sum.Failed > 0 {
			fmt.Fprintf(o.stdout, "; %d of the tasks failed", sum.Failed)
		}
		fmt.Fprintln(o.stdout, ".")
	}
	switch {
	case sum.Invalid > 0:
		return &failure{code: exitSkipped, what: countText(sum.Invalid, "result was", "results were") + " not signed by the worker that the job names",
			meaning: "they were left out; the others are good", next: "gotong job retry " + sum.Job[:12]}
	case sum.Missing > 0:
		f := &failure{code: exitSkipped, what: fmt.Sprintf("%d of %s have no result; the job is %s", sum.Missing, countText(sum.Tasks, "task", "tasks"), sum.State),
			meaning: "existing results were written", next: "gotong job wait " + sum.Job[:12]}
		if sum.State == "cancelled" || sum.State == "failed" {
			f.next = "gotong job retry " + sum.Job[:12] + " to continue"
		}
		return f
	}
	return nil
}
