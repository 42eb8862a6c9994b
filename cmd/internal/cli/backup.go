package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"gotong/grid/settings"
	controlv1 "gotong/proto/control/v1"
	"gotong/tasks/batch"
)

// backupFlags are the options of a backup.
type backupFlags struct {
	request      controlv1.BackupRequest
	excludeFiles []string
	filesFrom    string
	filesFrom0   string
	fromCommand  bool
	newSet       newSet
	makesSet     bool
}

func (a *app) backupCommand() *cobra.Command {
	var flags backupFlags
	c := &cobra.Command{
		Use:   "backup [--every 1d] PATH… | --set NAME",
		Short: "Back up files and directories to friends' machines",
		Long: `Backup stores a snapshot of PATH… on friends' machines. Everything is encrypted on
this machine first, and only new data is sent. The last line says how many friends'
sites can be lost without losing data.

With --every, PATH… is a set from now on: it is backed up now, and then again
whenever the last backup is that old. Other options given with it belong to the set.
gotong status shows it, gotong config unset backup.sets.NAME ends it.

Files that cannot be read are named and left out (exit code 3). If too few friends
are online for full redundancy, but enough for a restore, the snapshot is partial
(exit code 4): the peer completes it automatically when they are back.

Patterns of --exclude and --exclude-file are written as in .gitignore, relative to
each PATH; files named .gotongignore inside the tree count too. --set takes paths
and all other settings from the configuration (see configs/gotong.yaml), where a set
can also have a schedule.

To back up the output of a program, use --stdin-from-command: if the program fails,
there is no snapshot. At the end of a pipe gotong cannot know whether the program
before it failed, and refuses only an empty stream.`,
		Example: "  gotong backup ~/photos ~/letters\n  gotong backup --every 1d --name photos ~/Pictures\n  gotong backup --exclude '*.o' --exclude-caches --tag work ~/src\n" +
			"  gotong backup --set photos\n  find /srv -newer stamp -type f -print0 | gotong backup --files-from0 -\n" +
			"  gotong backup --stdin-name shop.sql --stdin-from-command -- pg_dump --clean shop",
		Args: minimumArgs(0),
	}
	f, r := c.Flags(), &flags.request
	f.StringVar(&r.Redundancy, "redundancy", "", "`K+M` or auto: any K of K+M shards restore the data (default: as configured)")
	f.StringArrayVar(&r.Exclude, "exclude", nil, "exclude files that match `pattern`, as in .gitignore; may be repeated")
	f.StringArrayVar(&flags.excludeFiles, "exclude-file", nil, "exclude files that match a line of `file`, - for standard input; may be repeated")
	f.BoolVar(&r.ExcludeCaches, "exclude-caches", false, "exclude the contents of directories that have a CACHEDIR.TAG")
	f.StringArrayVar(&r.ExcludeIfPresent, "exclude-if-present", nil, "exclude the contents of directories that have an entry with this `name`; may be repeated")
	f.BoolVar(&r.OneFileSystem, "one-file-system", false, "do not enter other file systems")
	f.StringVar(&flags.filesFrom, "files-from", "", "back up the files that `file` lists, one path a line; - for standard input")
	f.StringVar(&flags.filesFrom0, "files-from0", "", "the same, with a `file` that has zero bytes between paths")
	f.StringArrayVar(&r.Tags, "tag", nil, "add this `tag` to the snapshot; may be repeated")
	f.StringVar(&r.Set, "set", "", "back up the set with this `name` in the configuration")
	f.StringVar(&flags.newSet.every, "every", "", "make a set of PATH…, and back it up whenever the last backup is this `old`: 6h, 1d, 1w")
	f.StringVar(&flags.newSet.name, "name", "", "`name` of the new set (default: that of the first PATH)")
	f.BoolVar(&r.Confirm, "confirm", false, "with --set after a recovery: the files on this disk are all that you want of the set")
	f.StringVar(&r.StdinName, "stdin-name", "", "back up standard input as a file with this `name`")
	f.BoolVar(&flags.fromCommand, "stdin-from-command", false, "run the command given as arguments, and back up its output if it succeeds")
	f.BoolVar(&r.DryRun, "dry-run", false, "say what would be new, and store nothing")
	c.RunE = func(c *cobra.Command, args []string) error {
		flags.makesSet = f.Changed("every") || f.Changed("name")
		source, err := flags.prepareSource(a, args)
		if err != nil {
			return usageError(c, err)
		}
		defer source.stop()
		return a.withPeer(c.Context(), func(ctx context.Context, peer controlv1.ControlClient) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			if flags.makesSet && !r.DryRun && r.Set == "" {
				if err := flags.makeSet(ctx, a.home, peer); err != nil {
					return err
				}
				tell(a.stderr, "%s\n", flags.newSet.describe())
			}
			stream, err := peer.Backup(ctx)
			if err != nil {
				return err
			}
			unread := make(chan error, 1)
			go func() {
				if err := flags.sendInput(stream, source); err != nil {
					unread <- err
					cancel()
				}
			}()
			err = a.followBackup(stream.Recv)
			select {
			case reason := <-unread:
				return noInput(reason)
			default:
				return err
			}
		})
	}
	return c
}

// prepareSource completes the request and returns the input that has to be sent after it.
func (f *backupFlags) prepareSource(a *app, args []string) (backupSource, error) {
	r := &f.request
	var s backupSource
	if f.makesSet {
		if err := f.prepareSet(args); err != nil {
			return s, err
		}
		args = f.newSet.paths
	}
	if f.fromCommand {
		if len(args) == 0 {
			return s, errors.New("--stdin-from-command: which command? gotong backup --stdin-name NAME --stdin-from-command -- COMMAND…")
		}
		s.command, args = a.newCommandStream(args), nil
		r.StdinName = cmp.Or(r.StdinName, "stdin")
	}
	var from []string
	for _, given := range []struct {
		name string
		set  bool
	}{
		{"PATH", len(args) > 0}, {"--set", r.Set != ""}, {"--files-from", f.filesFrom != ""},
		{"--files-from0", f.filesFrom0 != ""}, {"--stdin-name", r.StdinName != ""},
	} {
		if given.set {
			from = append(from, given.name)
		}
	}
	switch {
	case len(from) == 0:
		return s, errors.New("back up what? give PATH…, --set NAME, --files-from FILE or --stdin-name NAME")
	case len(from) > 1:
		return s, fmt.Errorf("%s and %s exclude each other", from[0], from[1])
	}
	if r.Set != "" && (len(r.Exclude)+len(f.excludeFiles) > 0 || r.ExcludeCaches || len(r.ExcludeIfPresent) > 0 || r.OneFileSystem) {
		return s, errors.New("a set has its exclude rules in its configuration; with --set only --tag, --redundancy and --dry-run can be used")
	}
	if runtime.GOOS == "windows" { // its shells leave that to programs
		args = batch.ExpandWildcards(args)
	}
	for _, path := range args {
		full, err := readablePath(path)
		if err != nil {
			return s, err
		}
		r.Paths = append(r.Paths, []byte(full))
	}
	if err := f.readExcludeFiles(a); err != nil {
		return s, err
	}
	if f.makesSet && slices.ContainsFunc(r.ExcludeText, func(text []byte) bool { return len(text) > 0 }) {
		return s, errors.New("--exclude-file of a set must be a file on disk, which is read at each backup")
	}
	if i := slices.IndexFunc(r.ExcludeIfPresent, func(name string) bool { return name == "" || strings.ContainsRune(name, os.PathSeparator) }); i >= 0 {
		return s, fmt.Errorf("--exclude-if-present %q is not the name of an entry", r.ExcludeIfPresent[i])
	}
	for _, tag := range r.Tags {
		if err := settings.CheckTag(tag); err != nil {
			return s, err
		}
	}
	if strings.ContainsAny(r.StdinName, "/\x00") || r.StdinName == "." || r.StdinName == ".." {
		return s, fmt.Errorf("--stdin-name %q is not the name of a file", r.StdinName)
	}
	if r.StdinName != "" {
		s.stdin = a.stdin
		if s.command != nil {
			s.stdin = s.command
		}
	}
	var err error
	if r.Files = f.filesFrom != "" || f.filesFrom0 != ""; r.Files {
		s.files, err = a.openPathList(f.filesFrom, f.filesFrom0)
	}
	return s, err
}

// followBackup prints the events of a backup until its summary.
func (o *output) followBackup(next func() (*controlv1.BackupEvent, error)) error {
	bar := o.startProgress("backing up")
	defer bar.stop()
	var pace recentRate
	for {
		event, err := next()
		if err != nil {
			return err
		}
		switch e := event.Event.(type) {
		case *controlv1.BackupEvent_Progress:
			pace.add(time.Now(), safeBytes(e.Progress), e.Progress.TotalBytes)
			if err := o.showBackup(bar, e.Progress, &pace); err != nil {
				return err
			}
		case *controlv1.BackupEvent_Skipped:
			if err := o.printSkipped(bar, "skipped", e.Skipped); err != nil {
				return err
			}
		case *controlv1.BackupEvent_Warned:
			if err := o.printSkipped(bar, "warning", e.Warned); err != nil {
				return err
			}
		case *controlv1.BackupEvent_Summary:
			bar.stop()
			return o.printBackupSummary(e.Summary)
		}
	}
}

// safeBytes is how much of the source friends have. A peer that was not restarted
// since an update only knows what it has read.
func safeBytes(p *controlv1.BackupProgress) uint64 {
	if p.SafeBytes == nil {
		return p.Bytes
	}
	return *p.SafeBytes
}

// showBackup shows the progress of a backup, counted by the data that friends have.
func (o *output) showBackup(bar *progressBar, p *controlv1.BackupProgress, pace *recentRate) error {
	if !o.json {
		sent := uint64(0)
		for _, h := range p.Holders {
			sent += h.Bytes
		}
		bar.set(safeBytes(p), p.TotalBytes, fmt.Sprintf("new %s, sent %s", bytesText(p.NewBytes), bytesText(sent)), p.Holders)
		return nil
	}
	d := eventOf("progress", p)
	d.set("safe_bytes", safeBytes(p))
	if left, ok := pace.timeLeft(); ok {
		d = append(d, documentField{"seconds_left", left.Seconds()})
	}
	return o.printJSON(d)
}

// printSkipped reports at once an item that was left out, or that has a problem.
func (o *output) printSkipped(bar *progressBar, kind string, s *controlv1.SkippedItem) error {
	if o.json {
		return o.printJSON(eventOf(kind, s))
	}
	bar.printAbove(o.stderr, kind+" "+cmp.Or(printable(s.Path), "all of one backup")+": "+printable(s.Why))
	return nil
}

func (o *output) printBackupSummary(s *controlv1.BackupSummary) error {
	if err := o.showBackupSummary(s); err != nil || s.DryRun {
		return err
	}
	if !s.Committed {
		f := &failure{code: exitTooFew, what: "snapshot " + shortID(s.Snapshot) + " is partial: too few friends accepted its data for the requested redundancy",
			meaning: "it can be restored now, but perhaps not after losing one or two more friends; the peer completes it automatically as soon as enough friends are online",
			next:    "gotong status; gotong peers shows which friends are away"}
		if s.Refused != "" {
			f.what += "; " + s.Refused
			f.meaning = "it can be restored now, but perhaps not after losing one or two more friends; the peer completes it automatically when friends have room for it"
			f.next = "give more, ask friends to, or invite others: gotong peers"
		}
		return f
	}
	if s.Skipped > 0 {
		return &failure{code: exitSkipped, what: countText(s.Skipped, "item was", "items were") + " skipped",
			meaning: "everything else is in the snapshot", next: "make them readable or exclude them, and run the backup again"}
	}
	return nil
}

func (o *output) showBackupSummary(s *controlv1.BackupSummary) error {
	if o.json {
		return o.printJSON(eventOf("summary", s))
	}
	took := time.Duration(s.Seconds * float64(time.Second))
	files := countText(s.Files, "file", "files") + ", " + bytesText(s.Bytes)
	changes := fmt.Sprintf("%s new, %s changed", countText(s.NewFiles, "file", "files"), humanize.Comma(int64(s.ChangedFiles)))
	if s.Excluded > 0 {
		changes += ", " + countText(s.Excluded, "entry", "entries") + " excluded"
	}
	if len(s.UnusedRules) > 0 {
		defer tell(o.stderr, "%s\n", printable(unusedText(s.UnusedRules)))
	}
	if s.DryRun {
		tell(o.stdout, "Would back up %s (%s) and store %s of new data, file lists included. Nothing was stored.\n", files, changes, bytesText(s.NewBytes))
		if s.RoomBytes != nil {
			fmt.Fprintf(o.stdout, "Friends have room for %s.\n", bytesText(*s.RoomBytes))
		}
		if s.Note != "" {
			tell(o.stdout, "%s\n", printable(s.Note))
		}
		return nil
	}
	fmt.Fprintf(o.stdout, "Snapshot %s: %s in %s (%s)\n", shortID(s.Snapshot), files, took.Round(time.Millisecond), rateText(s.Bytes, took))
	fmt.Fprintln(o.stdout, changes)
	where := "" // some friends do not have their part yet, or one has the part of another
	if s.Complete && (s.SurvivesSites > 0 || s.Holders == 1) {
		where = " on " + countText(uint64(s.Holders), "friend's machine", "friends' machines")
	}
	tell(o.stdout, "New data %s, stored with redundancy %s as %s%s\n", bytesText(s.NewBytes), s.Redundancy, bytesText(s.StoredBytes), where)
	tell(o.stdout, "%s\n", survivalText(s))
	return nil
}

// shownRules bounds the rules of one line.
const shownRules = 10

// unusedText names exclude rules that matched nothing.
func unusedText(lines []string) string {
	text := "Exclude rules that matched nothing: " + strings.Join(lines[:min(len(lines), shownRules)], "  ")
	if more := len(lines) - shownRules; more > 0 {
		text += fmt.Sprintf("  and %d more", more)
	}
	return text
}

// shortID returns the beginning of an id, for people.
func shortID(id string) string { return id[:min(len(id), 12)] }

func survivalText(s *controlv1.BackupSummary) string {
	text := "Safe: any " + countText(uint64(max(s.SurvivesSites, 0)), "friend", "friends") + " may be lost."
	if s.SurvivesSites <= 0 {
		text = "Weak: if one friend is lost, data can be lost."
	}
	if s.Committed && !s.Complete {
		text += " Some friends do not have their part yet; the peer sends it automatically."
	}
	if s.Refused != "" {
		text += "\nNot complete; " + printable(s.Refused) + "."
	}
	if s.Note != "" {
		text += "\n" + printable(s.Note)
	}
	return text
}
