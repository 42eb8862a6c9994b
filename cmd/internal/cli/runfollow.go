package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	controlv1 "gotong/proto/control/v1"
	"gotong/tasks/batch"
)

// followEvents prints the events of the run until its summary.
func (r *clientRun) followEvents(call *runCall) error {
	r.show = r.app.newRunScreen()
	defer r.show.close()
	for {
		event, err := call.stream.Recv()
		if err != nil {
			return call.explainError(err)
		}
		switch e := event.Event.(type) {
		case *controlv1.RunEvent_Task:
			if err = r.logLast(); err == nil {
				err = r.printTask(e.Task)
			}
		case *controlv1.RunEvent_Stdout:
			err = r.printStdout(e.Stdout)
		case *controlv1.RunEvent_Output:
			if r.outputs != nil {
				err = r.outputs.writeOutput(e.Output)
			}
		case *controlv1.RunEvent_Progress:
			r.show.showProgress(e.Progress)
		case *controlv1.RunEvent_Waiting:
			err = r.printWaiting(e.Waiting)
		case *controlv1.RunEvent_Stopped:
			err = r.printStopped(e.Stopped)
		case *controlv1.RunEvent_Summary:
			return errors.Join(r.logLast(), r.printSummary(call, e.Summary))
		}
		if err != nil {
			return err
		}
	}
}

// printTask prints the result of one task and then logs it, so that everything in the log was
// printed and has its files. A large standard output follows in pieces, and after that the
// files.
func (r *clientRun) printTask(t *controlv1.RunTask) error {
	if r.app.json {
		if err := r.app.printJSON(newTaskJSON(t)); err != nil {
			return err
		}
	} else if t.Replaces {
		r.show.printLine("task %s: the result printed before came from a peer that was caught cheating; this is the right one:", taskName(t))
	}
	r.text = &guestWriter{w: r.app.stdout, write: r.show.write, tag: r.lineTag(t)}
	if t.StdoutBytes > 0 {
		r.printing = t
		return nil
	}
	if !r.app.json {
		if err := r.text.writePiece(t.Stdout, true); err != nil {
			return err
		}
	}
	return r.finishTask(t)
}

// printStdout prints a piece of the standard output of the task before it.
func (r *clientRun) printStdout(piece *controlv1.RunOutput) (err error) {
	t := r.printing
	if t == nil || piece.Index != t.Index {
		return errors.New("the peer sent output without its task")
	}
	if r.app.json {
		err = r.app.printJSON(newStdoutJSON(piece))
	} else {
		err = r.text.writePiece(piece.Data, piece.Last)
	}
	if err != nil || !piece.Last {
		return err
	}
	r.printing = nil
	return r.finishTask(t)
}

// finishTask prints the rest of a result after its standard output.
func (r *clientRun) finishTask(t *controlv1.RunTask) error {
	if !r.app.json {
		if err := r.printEnd(t); err != nil {
			return err
		}
	}
	r.unlogged = t
	if r.outputs != nil {
		r.outputs.beginTask(t)
		if t.State != "done" || t.ExitCode != 0 {
			if dir, names := r.outputs.earlierFiles(); len(names) > 0 {
				r.show.printLine("task %s did not succeed, and %s has earlier files that are not its result: %s", taskName(t), dir, printable(someOf(names)))
			}
		}
		return nil
	}
	return r.logLast()
}

// logLast logs the last task, whose files are complete now.
func (r *clientRun) logLast() error {
	t := r.unlogged
	r.unlogged = nil
	if r.log == nil || t == nil {
		return nil
	}
	command, err := r.typedCommand(t)
	if err != nil {
		return err
	}
	return r.log.logTask(t, command)
}

// typedCommand returns the words of a task as they would be typed.
func (r *clientRun) typedCommand(t *controlv1.RunTask) ([]string, error) {
	values := make([]string, len(t.Values))
	for i, v := range t.Values {
		values[i] = string(v)
	}
	return r.commandWords(int(t.Index)+1, values)
}

func (r *clientRun) commandWords(seq int, values []string) ([]string, error) {
	words := slices.Clone(r.module)
	if r.template != nil {
		args, err := r.template.Expand(seq, values)
		return append(words, args...), err
	}
	for _, arg := range r.start.Args {
		words = append(words, string(arg))
	}
	return words, nil
}

// lineTag returns the text before each line of a task's output, with --tag.
func (r *clientRun) lineTag(t *controlv1.RunTask) string {
	if !r.flags.tag {
		return ""
	}
	return string(t.Item) + "\t"
}

func (r *clientRun) printEnd(t *controlv1.RunTask) error {
	text := &guestWriter{w: r.app.stderr, write: r.show.write, tag: r.lineTag(t)}
	if err := text.writePiece(t.Stderr, true); err != nil {
		return err
	}
	if t.State == "cancelled" {
		r.show.printLine("stopped: task %s on %s after %s", taskName(t), printable(t.PeerName), secondsText(t.Seconds))
	} else if t.State != "done" || t.ExitCode != 0 {
		at := ""
		if t.PeerName != "" {
			at = " on " + printable(t.PeerName)
		}
		r.show.printLine("task %s%s: %s", taskName(t), at, taskOutcome(t))
	}
	return nil
}

// taskName names a task in messages.
func taskName(t *controlv1.RunTask) string {
	if len(t.Item) == 0 {
		return fmt.Sprint(t.Index)
	}
	return fmt.Sprintf("%d (%s)", t.Index, printable(string(t.Item)))
}

func taskOutcome(t *controlv1.RunTask) string {
	if t.State == "done" {
		return fmt.Sprintf("exit code %d", t.ExitCode)
	}
	text := t.State
	if t.Why != "" {
		text += ": " + printable(t.Why)
	}
	return text
}

// maxReasons bounds how many peers a line names with their reasons.
const maxReasons = 4

// printWaiting prints why no peer accepts tasks.
func (r *clientRun) printWaiting(w *controlv1.RunWaiting) error {
	if r.app.json {
		return r.app.printJSON(eventOf("waiting", w))
	}
	text := strings.Join(w.Reasons[:min(len(w.Reasons), maxReasons)], "; ")
	if more := len(w.Reasons) - maxReasons; more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	r.show.printLine("waiting, because no peer accepts a task now: %s", text)
	return nil
}

// printStopped prints the tasks that were running when the run was stopped.
func (r *clientRun) printStopped(s *controlv1.RunStopped) error {
	for _, t := range s.Running {
		if r.app.json {
			if err := r.app.printJSON(struct {
				Type    string  `json:"type"`
				Index   uint64  `json:"index"`
				Item    string  `json:"item"`
				Peer    string  `json:"peer"`
				Seconds float64 `json:"seconds"`
			}{"running", t.Index, string(t.Item), t.Peer, t.Seconds}); err != nil {
				return err
			}
			continue
		}
		r.show.printLine("stopped: task %s on %s after %s", taskName(t), printable(t.PeerName), secondsText(t.Seconds))
	}
	if s.More > 0 {
		r.show.printLine("stopped: %s more", countText(s.More, "task", "tasks"))
	}
	return nil
}

func secondsText(s float64) string {
	return time.Duration(s * float64(time.Second)).Round(10 * time.Millisecond).String()
}

// printSummary prints the summary of the run, and returns a failure if the run failed.
func (r *clientRun) printSummary(call *runCall, s *controlv1.RunSummary) error {
	if r.app.json {
		if err := r.app.printJSON(eventOf("summary", s)); err != nil {
			return err
		}
	} else {
		r.show.printLine("%s", r.summaryText(s))
	}
	began := s.Tasks - s.NotBegun
	switch {
	case call.interrupted():
		return &failure{
			code: exitInterrupted, what: fmt.Sprintf("interrupted: %d of %s done", s.Done, countText(s.Tasks, "task", "tasks")),
			meaning: "printed results are complete; tasks that were still running have no result",
			next:    r.resumeHint(), cause: context.Canceled,
		}
	case s.Failed > 0 && !enoughSucceeded(s):
		return &failure{code: exitFailed, what: fmt.Sprintf("%d of %s failed", s.Failed, countText(began, "task", "tasks"))}
	}
	return nil
}

// enoughSucceeded reports whether --halt success=N ended the run. Then failed tasks do not
// make the run fail.
func enoughSucceeded(s *controlv1.RunSummary) bool {
	h, err := batch.ParseHalt(s.Halted)
	return err == nil && h.What == batch.HaltSuccess
}

func (r *clientRun) resumeHint() string {
	if r.log != nil {
		return "the same command with --resume"
	}
	return ""
}

// summaryText returns the last line: tasks, peers, time, and everything unusual.
func (r *clientRun) summaryText(s *controlv1.RunSummary) string {
	if s.Tasks == 0 {
		if r.skipped > 0 {
			return fmt.Sprintf("nothing to do: the joblog has all %s", countText(uint64(r.skipped), "task", "tasks"))
		}
		return "there were no items: nothing was run"
	}
	parts := []string{fmt.Sprintf("%s on %s in %s", countText(s.Tasks, "task", "tasks"), countText(uint64(s.Peers), "peer", "peers"), secondsText(s.Seconds))}
	for _, p := range []struct {
		n    uint64
		text string
	}{
		{s.Failed, "failed"}, {s.Cancelled, "stopped"}, {s.NotBegun, "not begun"}, {s.Retried, "run again"},
		{s.Remembered, "remembered"}, {uint64(r.skipped), "done before"},
	} {
		if p.n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", p.n, p.text))
		}
	}
	if s.Halted != "" {
		parts = append(parts, "ended by --halt "+printable(s.Halted))
	}
	return strings.Join(parts, ", ")
}

// runScreen prints the output of a run, on a terminal above a line of progress.
type runScreen struct {
	app  *app
	bar  *stepBar
	rest []byte // a line that has not ended yet, on a terminal
}

// restMost is the length from which a line on the terminal is printed in pieces.
const restMost = 64 << 10

// wantsProgress reports whether progress is shown.
func (a *app) wantsProgress() bool { return !a.json && isTerminal(a.stderr) }

func (a *app) newRunScreen() *runScreen { return &runScreen{app: a, bar: a.startSteps()} }

func (s *runScreen) close() {
	if len(s.rest) > 0 {
		s.write(s.app.stdout, []byte("\n"))
	}
	s.bar.stop()
	s.bar = nil
}

func (s *runScreen) showProgress(p *controlv1.RunProgress) {
	if s.bar == nil {
		return
	}
	doing := fmt.Sprintf("%d running on %s", p.Running, countText(uint64(p.Peers), "peer", "peers"))
	if p.Failed > 0 {
		doing += fmt.Sprintf(", %d failed", p.Failed)
	}
	s.bar.set(&controlv1.WorkProgress{Doing: doing, Done: p.Ended, Total: p.Tasks})
}

// printLine prints a line to standard error.
func (s *runScreen) printLine(format string, args ...any) {
	s.write(s.app.stderr, []byte(printableLines(fmt.Sprintf(format, args...))+"\n"))
}

// write prints text, on a terminal above the line of progress.
func (s *runScreen) write(w io.Writer, text []byte) error {
	if s.bar == nil || !isTerminal(w) {
		_, err := w.Write(text)
		return err
	}
	s.rest = append(s.rest, text...)
	whole := bytes.LastIndexByte(s.rest, '\n') + 1
	if whole == 0 && len(s.rest) < restMost {
		return nil
	}
	if whole == 0 {
		whole = len(s.rest)
	}
	_, err := s.bar.container.Write(s.rest[:whole])
	s.rest = append(s.rest[:0], s.rest[whole:]...)
	return err
}
