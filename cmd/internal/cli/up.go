package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"

	"gotong/cmd/internal/child"
	"gotong/cmd/internal/config"
	"gotong/cmd/internal/service"
	"gotong/grid/home"
	"gotong/grid/node"
	"gotong/grid/settings"
	controlv1 "gotong/proto/control/v1"
)

// memoryLimit keeps the peer below 256 MiB, together with its garbage from backups and
// restores. The memory in use is bounded elsewhere, at less than this. Above the limit the
// garbage collector only works more.
const memoryLimit = 232 << 20

// limitMemory sets memoryLimit, unless the environment has a limit.
func limitMemory() {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryLimit)
	}
}

func (a *app) upCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "up",
		Short: "Run the peer until it is stopped",
		Long: `Up runs the peer of the home directory in the foreground until Ctrl-C or SIGTERM.
Then it lets running transfers end, and stops within 10 seconds. Killing it at any
moment is just as safe.

If an address of this machine does not exist yet, up waits for it, and for a moment
also if the port is in use. As a service it waits for the disk of its home too.

Flags override the home's configuration for this run only. SIGHUP reloads the
configuration (see gotong config reload), unless standard input is a terminal: there
it means that the terminal was closed.`,
		Example: "  gotong up\n  gotong up --home /srv/gotong --json",
		Args:    exactArgs(0),
	}
	addPeerFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		c.SetContext(service.UntilStopped(c.Context()))
		a.stderr = service.LogOr(a.stderr)
		if err := a.awaitHome(c.Context()); err != nil {
			return unlessStopped(c.Context(), err)
		}
		loaded, err := a.loadConfigBy(c, config.LoadToStart)
		if err != nil {
			return err
		}
		limitMemory()
		hangups := notifyHangups()
		logger, level := a.newLogger(loaded)
		for _, refused := range loaded.Refused {
			logger.Warn("a value of the configuration does not hold as it is written", "err", refused)
		}
		program, err := child.NewProgram(a.home)
		if err != nil {
			return err
		}
		options := node.Options{Config: loaded.Config, Refused: loaded.Refused, Logger: logger, Reload: func() (settings.Config, error) {
			again, err := config.Load(a.home, c.Flags())
			if err == nil {
				a.setLevel(level, again)
			}
			return again.Config, err
		}, Values: func() ([]*controlv1.ConfigValue, error) {
			now, err := config.Load(a.home, c.Flags())
			var values []*controlv1.ConfigValue
			for _, v := range now.Values {
				values = append(values, &controlv1.ConfigValue{Key: v.Key, Value: v.Value, Origin: v.Origin, List: v.Entries != nil, Entries: v.Entries})
			}
			return values, err
		}, SetOwnerLimit: func(old, entry string) error { return config.SetOwnerLimit(a.home, old, entry) },
			Edit: func(changes ...settings.Change) error { return config.Edit(a.home, changes...) }, Command: program.Run}
		if err := home.CheckIdle(a.home); err != nil { // report this before any wait
			return err
		}
		if err := node.AwaitListen(c.Context(), options, func(why error, most time.Duration) {
			a.announceWait(fmt.Sprintf("%s: %v", loaded.Config.Listen, why), "gotong up --listen HOST:PORT with another address or port", most)
		}); err != nil {
			return unlessStopped(c.Context(), err)
		}
		if err := node.AwaitMembership(c.Context(), a.home, options, a.printOutcast); err != nil {
			return unlessStopped(c.Context(), err)
		}
		peer, err := node.Open(a.home, options)
		if err != nil {
			return err
		}
		return peer.Run(c.Context(), func(r node.Ready) {
			go reloadOn(c.Context(), hangups, peer, logger)
			a.printReady(r)
		})
	}
	return c
}

// unlessStopped returns the error of a wait, or nil if the user stopped it.
func unlessStopped(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// printOutcast explains why the peer does not start.
func (o *output) printOutcast() {
	fmt.Fprint(o.stderr, "gotong: this peer was removed from the grid\n"+
		"  means: other peers refuse it; they keep the data of its owner for a while, and it keeps theirs\n"+
		"  next:  ask who did it. This command waits, because an owner can undo removals that were signed on a stolen machine.\n"+
		"         To come back otherwise: ask for an invite, then gotong join CODE --home NEW\n")
}

func (o *output) printReady(r node.Ready) {
	if o.json {
		_ = o.printJSON(struct { // a closed standard output must not end the peer
			Type   string `json:"type"`
			Peer   string `json:"peer"`
			Listen string `json:"listen"`
		}{"ready", r.Peer.String(), r.Listen})
		return
	}
	tell(o.stdout, "%s is up: peer %s of grid %s, listening on %s\n", printable(r.Name), r.Peer.Short(), printable(r.GridName), r.Listen)
	if isTerminal(o.stdout) {
		always := ""
		if canBeService() {
			always = " To run it always: gotong service install"
		}
		tell(o.stdout, "It runs until you press Ctrl-C or close this terminal.%s\n", always)
	}
}

// reloadOn reloads the configuration at each hangup until ctx ends.
func reloadOn(ctx context.Context, hangups <-chan os.Signal, peer *node.Peer, logger *slog.Logger) {
	for {
		select {
		case <-hangups:
			if _, err := peer.Reload(); err != nil {
				logger.Error("cannot reload the configuration", "err", err)
			}
		case <-ctx.Done():
			return
		}
	}
}

// newLogger returns the logger of the peer, and its level, which can be changed.
func (o *output) newLogger(loaded config.Result) (*slog.Logger, *slog.LevelVar) {
	level := new(slog.LevelVar)
	o.setLevel(level, loaded)
	options := &slog.HandlerOptions{Level: level}
	if loaded.Config.Log.Format == "json" {
		return slog.New(slog.NewJSONHandler(o.stderr, options)), level
	}
	return slog.New(slog.NewTextHandler(o.stderr, options)), level
}

// setLevel sets the level of the configuration. Who looks at a terminal and chose none sees
// only what needs attention.
func (o *output) setLevel(level *slog.LevelVar, loaded config.Result) {
	_ = level.UnmarshalText([]byte(loaded.Config.Log.Level)) // validated with the configuration
	if isTerminal(o.stderr) && !loaded.IsSet("log.level") {
		level.Set(slog.LevelWarn)
	}
}
