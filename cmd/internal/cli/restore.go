package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"gotong/grid/control"
	controlv1 "gotong/proto/control/v1"
)

func (a *app) restoreCommand() *cobra.Command {
	var request controlv1.RestoreRequest
	var target string
	var verbose, yes bool
	c := &cobra.Command{
		Use:   "restore [SNAPSHOT] [PATH] [--to DIR | --in-place]",
		Short: "Restore everything, or files from one snapshot",
		Long: `With PATH, restore brings a file or a folder back from the newest backup that has it:
to DIR, or to where it was. There it replaces nothing that differs, unless --in-place
says so.

Without PATH and SNAPSHOT it writes the newest state of everything that was ever
backed up to DIR, or with --in-place to where it was. Where backups overlap, the
newest state of each path counts; files that were deleted between two backups of the
same folder stay away.

SNAPSHOT chooses an older state: an id or its first digits, yesterday, 7d-ago or
2026-12-18 for the newest backup until then, or latest for the newest of all. Add
@SET for those of a backup set: latest@photos. SNAPSHOT:PATH is the same as both.

Existing files that are the same are left alone; of files that differ, only the
differing parts are fetched. A file whose data is not available is named and left
out, and never appears half written under its own name. Exit code 65 means that some
of its data is lost. If friends who may have the data are away, the restore stops with
exit code 4: run the same command again later to continue.

Patterns are written as in .gitignore, relative to PATH.`,
		Example: "  gotong restore ~/letters/cv.odt\n  gotong restore yesterday ~/letters --to /tmp/back\n  gotong restore --to /tmp/back\n" +
			"  gotong restore 3f2a9c:/home/me/letters --to letters --include '*.odt'\n" +
			"  gotong restore latest@photos --in-place --delete --dry-run",
		Args: maximumArgs(2),
	}
	f := c.Flags()
	f.StringVar(&target, "to", "", "`directory` to write to; it is created if missing")
	f.BoolVar(&request.InPlace, "in-place", false, "write to where the files were when they were backed up")
	f.StringArrayVar(&request.Include, "include", nil, "restore only files that match `pattern`; may be repeated")
	f.StringArrayVar(&request.Exclude, "exclude", nil, "neither restore nor delete files that match `pattern`; may be repeated")
	f.BoolVar(&request.Delete, "delete", false, "delete everything from restored directories that the snapshot does not have")
	f.BoolVar(&request.Verify, "verify", false, "read all files back and compare them with the snapshot")
	f.BoolVar(&request.DryRun, "dry-run", false, "say what would be done with each entry, and change nothing")
	f.StringVar(&request.Overwrite, "overwrite", "any", "`which` existing files may be replaced if they differ: any, older (than in the snapshot) or none")
	f.StringVar(&request.Compare, "compare", "content", "`how` to find files that are the same: by content, by times (and size; faster), or nothing to write all")
	f.BoolVarP(&verbose, "verbose", "v", false, "name each entry that is changed")
	f.BoolVar(&yes, "yes", false, "do not ask before --delete with --in-place")
	keepOldFlag(f, "target", "to")
	c.RunE = func(c *cobra.Command, args []string) error {
		what, err := restoredItem(args, target != "" || request.InPlace)
		if err != nil {
			return usageError(c, err)
		}
		request.Snapshot, request.Path, request.Everything = what.snapshot, []byte(what.path), len(args) == 0
		careful := target == "" && !request.InPlace && what.path != "" && !request.Delete
		if careful {
			request.InPlace = true
			if !f.Changed("overwrite") {
				request.Overwrite = "none"
			}
		}
		switch {
		case target != "" && request.InPlace:
			return usageError(c, errors.New("where to? give --to DIR or --in-place, not both"))
		case target == "" && !request.InPlace && len(args) == 0:
			return usageError(c, errors.New("restore what? gotong restore PATH; for everything give --to DIR, or --in-place"))
		case target == "" && !request.InPlace:
			return usageError(c, errors.New("where to? give --to DIR, or --in-place"))
		}
		if target != "" {
			full, err := absolutePath(target)
			if err != nil {
				return usageError(c, err)
			}
			request.Target = []byte(full)
		}
		if request.InPlace && request.Delete && !request.DryRun && !yes {
			if err := a.confirm("Delete everything from the restored directories that this snapshot does not have? (--dry-run lists it)"); err != nil {
				return usageError(c, err)
			}
		}
		request.Items = verbose || request.DryRun
		return a.withPeer(c.Context(), func(ctx context.Context, peer controlv1.ControlClient) error {
			if !request.Everything && request.Snapshot == "" {
				found, err := newestWith(ctx, peer, what.path, args[0])
				if err != nil {
					return err
				}
				request.Snapshot = found.Id
				fmt.Fprintf(a.stderr, "From the backup of %s\n", time.Unix(0, found.TimeUnixNano).Format(time.DateTime))
			}
			stream, err := peer.Restore(ctx, &request)
			if err != nil {
				return err
			}
			kept := uint64(0)
			err = a.followRestore(func() (*controlv1.RestoreEvent, error) {
				event, err := stream.Recv()
				kept += event.GetSummary().GetActions()["kept"]
				return event, err
			}, len(request.Include) > 0)
			if err == nil && careful && kept > 0 && !f.Changed("overwrite") {
				return &failure{code: exitSkipped, what: countText(kept, "entry on this disk differs", "entries on this disk differ") + " from the backup", meaning: "nothing was replaced",
					next: "add --in-place to replace what is there, or --to DIR to have both"}
			}
			return err
		})
	}
	return c
}

// followRestore shows the events of a restore until its summary. If entries were chosen
// with --include and none matches, the restore has failed.
func (o *output) followRestore(next func() (*controlv1.RestoreEvent, error), chosen bool) error {
	bar := o.startProgress("restoring")
	defer bar.stop()
	for {
		event, err := next()
		if err != nil {
			return err
		}
		switch e := event.Event.(type) {
		case *controlv1.RestoreEvent_Progress:
			err = o.showRestore(bar, e.Progress)
		case *controlv1.RestoreEvent_Skipped:
			err = o.printSkipped(bar, "skipped", e.Skipped)
		case *controlv1.RestoreEvent_Renamed:
			err = o.printRenamed(bar, e.Renamed)
		case *controlv1.RestoreEvent_Item:
			err = o.printRestoreItem(bar, e.Item)
		case *controlv1.RestoreEvent_Summary:
			bar.stop()
			err := o.printRestoreSummary(e.Summary)
			if err == nil && chosen && len(e.Summary.Actions) == 0 {
				err = &failure{code: exitFailed, what: "nothing in the snapshot matches --include", meaning: "nothing was restored",
					next: "gotong find PATTERN; patterns are relative to the PATH that is restored"}
			}
			return err
		}
		if err != nil {
			return err
		}
	}
}

// showRestore shows the progress of a restore.
func (o *output) showRestore(bar *progressBar, p *controlv1.RestoreProgress) error {
	if !o.json {
		detail := ""
		if p.DuplicateBytes > 0 {
			detail = bytesText(p.DuplicateBytes) + " already there"
		}
		bar.set(p.Bytes, p.TotalBytes, detail, p.Holders)
		return nil
	}
	return o.printJSON(eventOf("progress", p))
}

// printRestoreItem prints what was done with an entry, unless it was unchanged.
func (o *output) printRestoreItem(bar *progressBar, item *controlv1.RestoreItem) error {
	if item.Action == "unchanged" {
		return nil
	}
	if o.json {
		return o.printJSON(eventOf("item", item))
	}
	bar.printAbove(o.stdout, fmt.Sprintf("%-9s %s", item.Action, printable(string(item.Path))))
	return nil
}

func (o *output) printRenamed(bar *progressBar, item *controlv1.RenamedItem) error {
	if o.json {
		return o.printJSON(eventOf("renamed", item))
	}
	bar.printAbove(o.stderr, "renamed "+printable(string(item.Was))+" to "+printable(string(item.Path)))
	return nil
}

func (o *output) printRestoreSummary(s *controlv1.RestoreSummary) error {
	if err := o.showRestoreSummary(s); err != nil || s.Skipped == 0 {
		return err
	}
	meaning := "everything else is in " + s.Target
	if s.Files == 0 {
		meaning = "no file was restored"
	}
	if s.DryRun {
		meaning = "nothing was changed"
	}
	if s.Lost > 0 {
		return &failure{code: exitCorrupt, what: countText(s.Skipped, "item was", "items were") + " not restored; data of " + strconv.FormatUint(s.Lost, 10) + " is lost", meaning: meaning,
			next: "gotong backup with the same paths stores again what is still on this disk; then run the same command again"}
	}
	return &failure{code: exitSkipped, what: countText(s.Skipped, "item was", "items were") + " not restored", meaning: meaning,
		next: "see the reasons above; the same command again restores what is missing"}
}

func (o *output) showRestoreSummary(s *controlv1.RestoreSummary) error {
	if o.json {
		return o.printJSON(eventOf("summary", s))
	}
	took := time.Duration(s.Seconds * float64(time.Second))
	files := countText(s.Files, "file", "files") + ", " + bytesText(s.Bytes)
	if len(s.Missing) > 0 {
		tell(o.stderr, "This snapshot has nothing from %s, which was away, unreadable or empty. Earlier ones have it: gotong snapshots\n", printable(strings.Join(s.Missing, ", ")))
	}
	if len(s.LeftOut) > 0 {
		tell(o.stderr, "This is only the newest snapshot. Other backups have more: %s. Everything: gotong restore --to DIR\n", printable(someOf(s.LeftOut)))
	}
	if s.DryRun {
		tell(o.stdout, "Would restore %s into %s: %s. Nothing was changed.\n", files, printable(s.Target), actionsText(s.Actions))
		return nil
	}
	if s.Files == 0 && len(s.Actions) == 1 && s.Actions["unchanged"] > 0 {
		tell(o.stdout, "Nothing to restore: all of it is there as it was backed up.\n")
		return nil
	}
	tell(o.stdout, "Restored %s into %s in %s (%s)\n", files, printable(s.Target), took.Round(time.Millisecond), rateText(s.Bytes, took))
	if s.Actions["new"] < s.Files {
		tell(o.stdout, "Fetched %s; entries: %s\n", bytesText(s.FetchedBytes), actionsText(s.Actions))
	}
	if s.Verified > 0 {
		fmt.Fprintf(o.stdout, "Verified: %s, %s read back and right\n", countText(s.Verified, "file", "files"), bytesText(s.VerifiedBytes))
	}
	if s.Renamed > 0 {
		tell(o.stdout, "%s changed to fit this system; the snapshot keeps them as they were. When these files are backed up again and restored on a system that allows the names, replaced characters come back.\n",
			countText(s.Renamed, "name was", "names were"))
	}
	if s.Unowned > 0 {
		tell(o.stdout, "%s to the user who runs the peer: only root can change the owner of files\n", countText(s.Unowned, "entry belongs", "entries belong"))
	}
	return nil
}

// someOf names the first of many.
func someOf(names []string) string {
	if more := len(names) - control.MaxNamed; more > 0 {
		return strings.Join(names[:control.MaxNamed], ", ") + " and " + strconv.Itoa(more) + " more"
	}
	return strings.Join(names, ", ")
}

// actionsText says how many entries were treated in which way.
func actionsText(actions map[string]uint64) string {
	var parts []string
	for _, action := range []string{"new", "replaced", "metadata", "kept", "deleted", "unchanged"} {
		if n := actions[action]; n > 0 {
			parts = append(parts, humanize.Comma(int64(n))+" "+action)
		}
	}
	if len(parts) == 0 {
		return "nothing"
	}
	return strings.Join(parts, ", ")
}
