package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"gotong/cmd/internal/screen"
)

// exactArgs accepts n arguments.
func exactArgs(n int) cobra.PositionalArgs { return argsBetween(n, n) }

// minimumArgs accepts n arguments and more.
func minimumArgs(n int) cobra.PositionalArgs { return argsBetween(n, math.MaxInt) }

// maximumArgs accepts up to n arguments.
func maximumArgs(n int) cobra.PositionalArgs { return argsBetween(0, n) }

func argsBetween(low, high int) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case len(args) < low:
			return usageError(c, fmt.Errorf("an argument is missing: %s", c.UseLine()))
		case len(args) > high:
			return usageError(c, fmt.Errorf("%q is one argument too many: %s", args[high], c.UseLine()))
		}
		return nil
	}
}

// subcommandOnly refuses arguments for a command that only has subcommands.
func subcommandOnly(c *cobra.Command, args []string) error {
	if len(args) > 0 {
		return unknownCommand(c, args[0])
	}
	return nil
}

// otherWords are words by which people look for something that has another name here.
var otherWords = map[string]string{
	"start": "gotong up; gotong service install starts it at every boot too",
	"quit":  "gotong stop; gotong pause only stops the work for others",

	"restart": "gotong service install, which restarts the service",
	"log":     "gotong status; where the service logs: gotong service status",
	"logs":    "gotong status; where the service logs: gotong service status",
	"update":  "install it as you did before; then: gotong service install",
	"upgrade": "install it as you did before; then: gotong service install",

	"schedule": "gotong backup --every 1d PATH…",
	"cron":     "gotong backup --every 1d PATH…",
	"add":      "gotong backup --every 1d PATH…",
	"sync":     "gotong backup --every 1d PATH…",
	"history":  "gotong snapshots",
	"list":     "gotong snapshots",
	"search":   "gotong find PATTERN",
	"undelete": "gotong restore PATH",
	"download": "gotong restore PATH --to DIR",
	"get":      "gotong restore PATH --to DIR",
	"delete":   "gotong forget SNAPSHOT",
	"rm":       "gotong forget SNAPSHOT; gotong remove is for members",
	"verify":   "gotong check; gotong drill tries a restore",
	"test":     "gotong drill; gotong doctor looks at this machine",

	"friends":  "gotong peers",
	"connect":  "gotong join CODE",
	"phrase":   "gotong recovery-sheet",
	"give":     "gotong config set give 200GB",
	"set":      "gotong config set KEY VALUE",
	"settings": "gotong config show",
	"info":     "gotong status",
	"ps":       "gotong jobs",
	"exec":     "gotong run MODULE ::: ITEM…",
}

// pageWords look for the page in the browser.
var pageWords = []string{"ui", "gui", "open", "browser", "dashboard"}

// slipDistance is how many letters a command may differ from what was typed, and shortWord
// the length up to which it is only one.
const (
	slipDistance = 2
	shortWord    = 3
)

// unknownCommand says which command was probably meant.
func unknownCommand(c *cobra.Command, word string) error {
	what := fmt.Errorf("unknown command %q", word)
	if c.HasParent() {
		what = fmt.Errorf("there is no command %q of %s", word, c.CommandPath())
	}
	next := ""
	if !c.HasParent() {
		for _, other := range slices.Sorted(maps.Keys(otherWords)) {
			if other == strings.ToLower(word) || len(word) > shortWord && strings.HasPrefix(other, strings.ToLower(word)) {
				next = otherWords[other]
				break
			}
		}
		if slices.Contains(pageWords, strings.ToLower(word)) {
			next = "gotong status"
			if page, _, err := c.Find([]string{"web"}); err == nil && page != c {
				next = "gotong web"
			}
		}
	}
	if next == "" {
		if c.SuggestionsMinimumDistance = slipDistance; len(word) <= shortWord {
			c.SuggestionsMinimumDistance = 1
		}
		for i, name := range c.SuggestionsFor(word) {
			if i > 0 {
				next += ", or "
			}
			next += c.CommandPath() + " " + name
		}
	}
	return &failure{code: exitUsage, what: what.Error(), next: cmp.Or(next, c.CommandPath()+" --help"), cause: what}
}

// flagError names the flag, the value and what the flag expects, without the words of Go's
// parsers.
func flagError(c *cobra.Command, err error) error {
	if c.HasSubCommands() && c.Flags().NArg() > 0 { // the flags are those of a command that is misspelt
		return unknownCommand(c, c.Flags().Arg(0))
	}
	var invalid *pflag.InvalidValueError
	if errors.As(err, &invalid) {
		want := wantedValue(invalid.GetFlag().Value.Type())
		switch invalid.GetFlag().Value.(type) {
		case *keepCount, *share: // their errors say it
			want = invalid.Unwrap()
		}
		err = fmt.Errorf("--%s cannot be %q: %w", invalid.GetFlag().Name, invalid.GetValue(), want)
	}
	return usageError(c, err)
}

// wantedValue describes the values that a flag of a type accepts.
func wantedValue(kind string) error {
	switch kind {
	case "int", "int64":
		kind = "a whole number"
	case "uint", "uint32", "uint64":
		kind = "a whole number that is not negative"
	case "duration":
		kind = "a time like 30s or 2h"
	case "bool":
		kind = "true or false"
	default:
		kind = "a value of type " + kind
	}
	return errors.New("want " + kind)
}

// keepOldFlag lets a flag be given by the name that it had before, which help does not show.
func keepOldFlag(flags *pflag.FlagSet, old, name string) {
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, given string) pflag.NormalizedName {
		if given == old {
			given = name
		}
		return pflag.NormalizedName(given)
	})
}

// helpWidth is how many columns of a terminal help needs.
const helpWidth = 80

// firstWords is what gotong says without a command. It fits into a small terminal, unlike
// help.
const firstWords = `gotong keeps your backups on friends' computers, and theirs on yours.

  gotong demo                     see it at work on this machine first
  gotong init                     start a grid of friends with this machine
  gotong join CODE                join the grid of a friend
  gotong invite                   print a code for one more friend

  gotong backup --every 1d DIR    keep a folder safe from now on
  gotong restore FILE             bring a file or a folder back
  gotong status                   see whether everything is fine
  gotong pause                    have this machine for yourself for a while

All commands: gotong help
`

func init() { cobra.EnableCommandSorting = false } // they stand in the order in which people need them

// fitHelp makes the help of a command and of those below it fit into helpWidth.
func fitHelp(c *cobra.Command) {
	c.Long = fillParagraphs(c.Long, helpWidth)
	for _, below := range c.Commands() {
		fitHelp(below)
	}
}

// fillParagraphs breaks the lines of a text again. Lists and other lines that begin with a
// blank or a dash stay as they are.
func fillParagraphs(text string, width int) string {
	var out []string
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.HasPrefix(paragraph, " ") || strings.Contains(paragraph, "\n ") || strings.Contains("\n"+paragraph, "\n- ") {
			out = append(out, paragraph)
			continue
		}
		out = append(out, screen.Fill(strings.Join(strings.Fields(paragraph), " "), width, ""))
	}
	return strings.Join(out, "\n\n")
}

func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "help [COMMAND]",
		Short:   "Explain a command",
		Example: "  gotong help backup\n  gotong help config show",
		RunE: func(c *cobra.Command, args []string) error {
			found, rest, err := c.Root().Find(args)
			if err != nil || len(rest) > 0 {
				return unknownCommand(found, args[len(args)-1])
			}
			found.InitDefaultHelpFlag()
			return found.Help()
		},
	}
}
