package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"gotong/cmd/internal/service"
	"gotong/grid/control"
	"gotong/grid/disk"
	"gotong/grid/home"
	controlv1 "gotong/proto/control/v1"
)

func (a *app) serviceCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "service",
		Short:   "Run the peer automatically on this machine",
		Example: "  gotong service install",
		Args:    subcommandOnly,
		RunE:    func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(a.serviceInstallCommand(), serviceStatusCommand(a), a.serviceUninstallCommand())
	return c
}

// serviceFlags are those of install and uninstall.
type serviceFlags struct{ user, dryRun bool }

func (f *serviceFlags) define(c *cobra.Command) {
	c.Flags().BoolVar(&f.user, "user", userService(), "make it a service of this user, not of the machine; only root can choose")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "say what would be done, and change nothing")
}

// userService reports whether a service is usually one of this user, not of the machine.
func userService() bool { return runtime.GOOS != "linux" || os.Geteuid() != 0 }

// canBeService reports whether a service manager that this program knows is installed.
func canBeService() bool {
	unit, err := service.UnitOf(runtime.GOOS, userService())
	if err != nil {
		return false
	}
	_, err = exec.LookPath(unit.Active[0])
	return err == nil
}

func (a *app) serviceInstallCommand() *cobra.Command {
	var flags serviceFlags
	c := &cobra.Command{
		Use:   "install",
		Short: "Start the peer now, and again at every boot or login",
		Long: `Install writes a systemd unit that runs "gotong up" with this program for the home
directory, and starts it: a unit of your own, or as root a unit of the machine,
which runs as the owner of the home. On macOS it writes a launch agent. On Windows
it adds a copy of this program to your startup apps, which needs no administrator.
A peer that fails is restarted.

A peer that runs without being a service is stopped and started again as one.
Running install again rewrites the file and restarts the peer. A file that it did not
write is never replaced. Settings from the environment are not included: put them
into config.yaml.`,
		Example: "  gotong service install --dry-run\n  gotong service install",
		Args:    exactArgs(0),
	}
	flags.define(c)
	c.RunE = func(c *cobra.Command, _ []string) error { return a.serviceInstall(c.Context(), flags) }
	return c
}

func (a *app) serviceUninstallCommand() *cobra.Command {
	var flags serviceFlags
	c := &cobra.Command{
		Use:   "uninstall",
		Short: "Remove the service; the home is kept",
		Long: `Uninstall stops the peer that runs as a service, and removes what install
wrote, and no other file. The home and everything in it is kept; to run the peer
again: gotong up.`,
		Example: "  gotong service uninstall --dry-run\n  gotong service uninstall",
		Args:    exactArgs(0),
	}
	flags.define(c)
	c.RunE = func(c *cobra.Command, _ []string) error { return a.serviceUninstall(c.Context(), flags) }
	return c
}

func serviceStatusCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show whether the service runs, and where it logs",
		Long: `Status shows whether a service is installed, whether it runs, whether the peer of the
home answers, and where the log is. How your backups are: gotong status.`,
		Example: "  gotong service status\n  gotong service status --json",
		Args:    exactArgs(0),
	}
	user := c.Flags().Bool("user", userService(), "show the service of this user, not that of the machine")
	c.RunE = func(c *cobra.Command, _ []string) error { return printServiceStatus(c.Context(), a, *user) }
	return c
}

func printServiceStatus(ctx context.Context, a *app, user bool) error {
	unit, err := service.UnitOf(runtime.GOOS, user)
	if err != nil {
		return err
	}
	_, err = os.Stat(unit.Path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	installed := err == nil
	_, running := unit.State(ctx) // the unit of a package runs without that file
	answers := a.callPeer(ctx, func(context.Context, controlv1.ControlClient) error { return nil }) == nil
	switch {
	case a.json:
		return a.printJSON(document{{"installed", installed}, {"running", running}, {"peer_answers", answers}, {"file", unit.Path}, {"log", unit.Log}})
	case running && answers:
		tell(a.stdout, "The service runs, and the peer answers.\n")
	case running:
		tell(a.stdout, "The service runs, but the peer of %s does not answer: see the log.\n", printable(a.home))
	case installed:
		tell(a.stdout, "The service is installed, but does not run. To start it: gotong service install\n")
	default:
		tell(a.stdout, "No service is installed. To run the peer from now on: gotong service install\n")
		return nil
	}
	if installed {
		fmt.Fprintf(a.stdout, "file: %s\n", printable(unit.Path))
	}
	_, err = fmt.Fprintf(a.stdout, "log:  %s\n", printable(unit.Log))
	return err
}

func (a *app) serviceInstall(ctx context.Context, flags serviceFlags) error {
	unit, err := service.UnitOf(runtime.GOOS, flags.user)
	if err != nil {
		return err
	}
	var inUse *control.Failure
	if err := home.CheckIdle(a.home); err != nil && (!errors.As(err, &inUse) || inUse.Kind != controlv1.Kind_KIND_BUSY) {
		return err
	}
	program, err := service.Program()
	if err != nil {
		return err
	}
	if err := service.CheckPath(a.home); err != nil {
		return err
	}
	text, home, err := unit.Text(program, a.home)
	if err != nil {
		return err
	}
	old, err := unit.Installed()
	if err != nil {
		return err
	}
	if old != "" && !strings.Contains(old, home) {
		return &failure{code: exitFailed, what: unit.Path + " runs the peer of another home", meaning: "nothing was changed", next: "gotong service uninstall, then the same command again"}
	}
	commands, loaded, running := unit.Start, false, false
	if old != "" {
		loaded, running = unit.State(ctx)
	}
	if loaded {
		commands = unit.Again
	}
	takesOver := inUse != nil && !running
	if takesOver && a.callPeer(ctx, canStop) != nil {
		return &failure{code: int(inUse.Kind), what: inUse.What, meaning: "nothing was changed; a service cannot use the home while another process does", next: "stop that one, then run the same command again", cause: inUse}
	}
	if flags.dryRun {
		return a.printService(unit.Path, text, commands, true)
	}
	if err := os.MkdirAll(filepath.Dir(unit.Path), 0o755); err != nil {
		return err
	}
	if err := disk.WriteFile(unit.Path, []byte(text), 0o644); err != nil {
		return err
	}
	meaning := unit.Path + " is written, but the peer may not run as a service yet"
	if takesOver { // as late as possible: if the service manager does not answer, the peer stays
		last := len(commands) - 1
		if err := runCommands(ctx, commands[:last], meaning); err != nil {
			return err
		}
		if err := a.stopPeer(ctx); err != nil {
			return err
		}
		commands, meaning = commands[last:], unit.Path+" is written, but the peer was stopped and may not run as a service yet"
	}
	left := commands
	if running && unit.Lingers {
		if err := runCommands(ctx, commands[:1], meaning); err != nil {
			return err
		}
		awaitUnloaded(ctx, unit)
		left = commands[1:]
	}
	if err := runCommands(ctx, left, meaning); err != nil {
		return err
	}
	if runtime.GOOS != "linux" && awaitPeer(ctx, a) != nil { // there nothing else says that the peer failed
		return &failure{code: exitTemporary, what: "the service is installed, but its peer does not answer", meaning: "the service goes on trying", next: "see " + unit.Log, cause: ctx.Err()}
	}
	if a.json {
		return a.printService(unit.Path, text, commands, false)
	}
	tell(a.stdout, "The peer runs as a service now: %s\n", printable(unit.Path))
	if unit.Remark != "" {
		tell(a.stdout, "%s\n", unit.Remark)
	}
	return nil
}

func (a *app) serviceUninstall(ctx context.Context, flags serviceFlags) error {
	unit, err := service.UnitOf(runtime.GOOS, flags.user)
	if err != nil {
		return err
	}
	old, err := unit.Installed()
	if err != nil {
		return err
	}
	if old == "" {
		if a.json {
			return a.printService(unit.Path, "", nil, flags.dryRun)
		}
		tell(a.stdout, "No service is installed: there is no %s\n", printable(unit.Path))
		return nil
	}
	if unit.Remove != nil && runCommand(ctx, unit.Active) != nil {
		unit.Stop = unit.Remove
	}
	if flags.dryRun {
		return a.printService(unit.Path, "", unit.Stop, true)
	}
	if err := runCommands(ctx, unit.Stop, "the peer may still be a service; the home is unchanged"); err != nil {
		return err
	}
	if a.json {
		return a.printService(unit.Path, "", unit.Stop, false)
	}
	tell(a.stdout, "Service removed and peer stopped. Its home is kept; to start it again: gotong up\n")
	return nil
}

// printService prints what a dry run would do: the file to write, if any, and the commands
// to run. With --json it also prints what was done.
func (o *output) printService(file, text string, commands [][]string, dryRun bool) error {
	if o.json {
		return o.printJSON(struct {
			File     string     `json:"file"`
			Text     string     `json:"text,omitempty"`
			Commands [][]string `json:"commands"`
			DryRun   bool       `json:"dry_run,omitempty"`
		}{file, text, append([][]string{}, commands...), dryRun})
	}
	if text != "" {
		fmt.Fprintf(o.stdout, "Would write %s:\n\n%s\n", printable(file), printableLines(text))
	}
	fmt.Fprintln(o.stdout, "Would run:")
	for _, command := range commands {
		fmt.Fprintf(o.stdout, "  %s\n", shellWords(command))
	}
	return nil
}

// runCommands runs the commands in turn. If one fails, the error has the given meaning and
// names the commands that are left.
func runCommands(ctx context.Context, commands [][]string, meaning string) error {
	for i, command := range commands {
		if err := runCommand(ctx, command); err != nil {
			var left []string
			for _, c := range commands[i:] {
				left = append(left, shellWords(c))
			}
			if runtime.GOOS == "windows" { // whose shells do not read these words
				left = []string{"the same command again"}
			}
			return &failure{code: exitFailed, what: err.Error(), meaning: meaning, next: strings.Join(left, " && "), cause: err}
		}
	}
	return nil
}

func runCommand(ctx context.Context, command []string) error {
	said, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err == nil {
		return nil
	}
	if text := strings.TrimSpace(string(said)); text != "" {
		return fmt.Errorf("%s: %w: %s", shellWords(command), err, text)
	}
	return fmt.Errorf("%s: %w", shellWords(command), err)
}
