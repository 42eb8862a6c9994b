package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"gotong/cmd/internal/config"
	"gotong/grid/disk"
	"gotong/grid/home"
	controlv1 "gotong/proto/control/v1"
)

func (a *app) configCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "config",
		Short: "Show or change the settings of this machine",
		Long: `Settings come from the defaults, the file config.yaml in the home, GOTONG_*
variables and flags. Later ones override earlier ones.`,
		Example: "  gotong config show\n  gotong config set give 200GB",
		Args:    subcommandOnly,
		RunE:    func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	c.AddCommand(a.configReloadCommand(), a.configSetCommand(), a.configUnsetCommand(), &cobra.Command{
		Use:     "show",
		Short:   "Print every current setting and where it comes from",
		Example: "  gotong config show\n  GOTONG_GIVE=1TB gotong config show --json",
		Args:    exactArgs(0),
		RunE: func(c *cobra.Command, _ []string) error {
			loaded, err := a.loadConfig(c)
			if err != nil {
				return err
			}
			if a.json {
				return a.printJSON(struct {
					Home   string         `json:"home"`
					Values []config.Value `json:"values"`
				}{a.home, loaded.Values})
			}
			return a.printTable("KEY\tVALUE\tORIGIN", func(w io.Writer) {
				for _, v := range loaded.Values {
					origin := strings.Replace(v.Origin, a.home+string(filepath.Separator), "", 1)
					fmt.Fprintf(w, "%s\t%s\t%s\n", v.Key, printable(v.Value), printable(origin))
				}
			})
		},
	})
	return c
}

func (a *app) configReloadCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reload",
		Short: "Make the running peer reload its configuration",
		Long: `Reload makes the running peer read config.yaml again, with the environment and flags
that it was started with. It says which changed settings apply now and which need a
restart. If a setting is not valid, nothing changes and the peer keeps running.
SIGHUP does the same, without an answer.`,
		Example: "  gotong config reload\n  gotong config reload --json",
		Args:    exactArgs(0),
		RunE:    func(c *cobra.Command, _ []string) error { return a.withPeer(c.Context(), a.reloadPeer) },
	}
}

// reloadPeer makes the running peer read its configuration, and says what changed.
func (a *app) reloadPeer(ctx context.Context, peer controlv1.ControlClient) error {
	r, err := peer.ConfigReload(ctx, &controlv1.ConfigReloadRequest{})
	if err != nil {
		return err
	}
	if a.json {
		return a.printJSON(documentOf(r))
	}
	if len(r.Applied)+len(r.Restart) == 0 {
		fmt.Fprintln(a.stdout, "No setting changed.")
	}
	if len(r.Applied) > 0 {
		tell(a.stdout, "In force now: %s\n", strings.Join(r.Applied, ", "))
	}
	if len(r.Restart) > 0 {
		tell(a.stdout, "After a restart of gotong up: %s\n", strings.Join(r.Restart, ", "))
	}
	return nil
}

func (a *app) configSetCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "set KEY VALUE…",
		Short: "Change one setting in config.yaml and apply it",
		Long: `Set writes one setting into config.yaml and leaves the rest of the file as it is,
comments too. A running peer goes by it at once, or says that it needs a restart. If
the value is not valid, nothing changes.

KEY is written as in gotong config show. A list has several values; they replace the
ones that it had.`,
		Example: "  gotong config set give 200GB\n  gotong config set donate.hours 22:00-07:00 \"sat,sun 00:00-24:00\"\n  gotong config set backup.sets.photos.keep.daily 30",
		Args:    minimumArgs(2),

		ValidArgsFunction: completeKeys(a),
		RunE: func(c *cobra.Command, args []string) error {
			change := config.TypedChange(args[0], args[1:])
			if strings.HasPrefix(change.Key, "backup.sets.") && strings.HasSuffix(change.Key, ".paths") {
				for i, path := range change.Values {
					var err error
					if change.Values[i], err = existingPath(path); err != nil {
						return usageError(c, err)
					}
				}
			}
			return a.editConfig(c, change)
		},
	}
}

func (a *app) configUnsetCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "unset KEY",
		Short: "Remove a setting from config.yaml, so that its default holds again",
		Long: `Unset removes KEY from config.yaml, with all keys below it, and leaves the rest of
the file as it is. A running peer goes by it at once, or says that it needs a
restart.`,
		Example: "  gotong config unset network.up\n  gotong config unset backup.sets.photos     # its snapshots stay",
		Args:    exactArgs(1),

		ValidArgsFunction: completeKeys(a),
		RunE: func(c *cobra.Command, args []string) error {
			return a.editConfig(c, config.Change{Key: args[0], Unset: true})
		},
	}
}

// editConfig changes the configuration file, and has the peer, if it is running, go by it.
func (a *app) editConfig(c *cobra.Command, changes ...config.Change) error {
	if _, err := home.Open(a.home); err != nil {
		return err
	}
	if err := config.Edit(a.home, changes...); errors.Is(err, config.ErrNotSet) && !a.json {
		tell(a.stdout, "Nothing to remove: %s was not set.\n", printable(changes[0].Key))
		return nil
	} else if err != nil && !errors.Is(err, config.ErrNotSet) {
		return &failure{code: exitUsage, what: err.Error(), meaning: "the settings are as they were", next: "gotong config show", cause: err}
	}
	written := "Written. It holds from the next start of the peer on: gotong up"
	_, err := config.Load(a.home, nil)
	if err != nil {
		written = "Written. It holds once the others are mended too: " + printableLines(err.Error())
	} else if err = a.callPeer(c.Context(), a.reloadPeer); err == nil || failureOf(err).code != exitNotSetUp {
		return err
	}
	if a.json {
		return a.printJSON(documentOf(new(controlv1.ConfigReloadResponse)))
	}
	tell(a.stdout, "%s\n", written)
	return nil
}

// existingPath returns a path that the peer is to back up, made absolute. It returns an
// error that names it if it does not exist.
func existingPath(path string) (string, error) {
	path, err := disk.ExpandHome(path) // in quotes, the shell leaves it
	if err != nil {
		return "", err
	}
	full, err := readablePath(path)
	if err == nil {
		err = checkExists(path, full)
	}
	return full, err
}

// checkExists returns an error that names a path as it was typed, unless it exists or
// cannot be seen by this user.
func checkExists(typed, full string) error {
	if _, err := os.Lstat(full); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("there is no %s", typed)
	}
	return nil
}
