package cli

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"gotong/tasks/probes"
	"gotong/tasks/sandbox"
)

func (a *app) sandboxCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "sandbox",
		Short:   "Test what a hostile program could do on this machine",
		Example: "  gotong sandbox test",
		Args:    subcommandOnly,
		RunE:    func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(a.sandboxTestCommand())
	return c
}

func (a *app) sandboxTestCommand() *cobra.Command {
	var without []string
	c := &cobra.Command{
		Use:   "test",
		Short: "Run hostile programs in the sandbox; none may get through",
		Long: `Test attacks the sandbox of this machine. First it runs hostile programs as it runs
a friend's task. Then a program inside a sandbox process tries what an attacker
could do after breaking out of the WASM engine: reach the peer's key, files, memory
and sockets, start processes, create new machine code. It prints one line for each
attempt: refused or not, and how. The exit code is 1 if any attempt gets through. It
needs no running peer and touches nothing of one; the targets are made for the test.
At the end it lists the layers that stand on this machine, and those that are missing.

--without leaves out layers in the second part, to show that the test notices what
they stop: ` + strings.Join(sandbox.Removable, ", ") + `.`,
		Example: "  gotong sandbox test\n  gotong sandbox test --json\n  gotong sandbox test --without seccomp,landlock",
		Args:    exactArgs(0),
	}
	c.Flags().StringSliceVar(&without, "without", nil, "leave out these `layers`, to see the test fail")
	c.RunE = func(c *cobra.Command, _ []string) error {
		for _, name := range without {
			if !sandbox.MayLeaveOut(name) {
				return usageError(c, fmt.Errorf("layer %q cannot be left out; these can: %s", name, strings.Join(sandbox.Removable, ", ")))
			}
		}
		summary, err := probes.Run(c.Context(), probes.Config{Without: without}, a.printProbe)
		if err != nil {
			return &failure{code: exitFailed, what: "this machine's sandbox could not be tested: " + err.Error(), next: "gotong doctor", cause: err}
		}
		return a.printProbes(summary)
	}
	return c
}

func (o *output) printProbe(p probes.Probe) {
	if o.json {
		o.printJSON(struct {
			Type    string `json:"type"`
			Name    string `json:"name"`
			Refused bool   `json:"refused"`
			How     string `json:"how"`
		}{"probe", p.Name, p.Refused, p.How})
		return
	}
	verdict := "refused"
	if !p.Refused {
		verdict = "THROUGH"
	}
	fmt.Fprintf(o.stdout, "%s  %s: %s\n", verdict, p.Name, printable(p.How))
}

type layerJSON struct {
	Name     string `json:"name"`
	Active   bool   `json:"active"`
	Required bool   `json:"required"`
	Why      string `json:"why,omitempty"`
}

func (o *output) printProbes(s probes.Summary) error {
	through := s.Probes - s.Refused
	if o.json {
		layers := make([]layerJSON, 0, len(s.Layers))
		for _, l := range s.Layers {
			layers = append(layers, layerJSON(l))
		}
		if err := o.printJSON(struct {
			Type    string      `json:"type"`
			Probes  int         `json:"probes"`
			Refused int         `json:"refused"`
			Through int         `json:"through"`
			Passed  bool        `json:"passed"`
			Layers  []layerJSON `json:"layers"`
		}{"summary", s.Probes, s.Refused, through, s.Passed(), layers}); err != nil {
			return err
		}
	} else {
		o.printLayers(s.Layers)
	}
	if s.Passed() {
		if !o.json {
			fmt.Fprintf(o.stdout, "\nAll %d attempts were refused.\n", s.Probes)
		}
		return nil
	}
	return &failure{
		code: exitFailed, what: fmt.Sprintf("%d of %d attempts got through; a hostile task could do the same", through, s.Probes),
		next: "give no CPU until this is understood: gotong up --slots 0",
	}
}

// printLayers lists the active layers, and says why others are missing.
func (o *output) printLayers(layers []sandbox.Layer) {
	var active []string
	for _, l := range layers {
		if l.Active {
			active = append(active, l.Name)
		}
	}
	fmt.Fprintf(o.stdout, "\nlayers: %s\n", strings.Join(active, ", "))
	for _, l := range layers {
		if !l.Active {
			tell(o.stdout, "without %s: %s\n", l.Name, printable(l.Why))
		}
	}
	if os.Geteuid() == 0 {
		fmt.Fprintln(o.stdout, "This was tried as root; a peer need not be root.")
	}
}
