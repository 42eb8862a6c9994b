package web

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"

	"gotong/grid/control"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
)

const (
	// maxRows of a directory or a search are on one page, maxSnapshots in the bar of time.
	maxRows, maxSnapshots = 100, 60
	// maxMatches are looked at, because a file can be in every snapshot.
	maxMatches = 20_000
	// maxSteps are made from the top to the first directory that is worth showing.
	maxSteps = 8
)

// place is a path in a snapshot, or in the newest state of everything.
type place struct {
	Snapshot string // empty: as everything is now
	Path     string // clean, from "/"
}

func placeOf(query url.Values) place {
	return place{query.Get("snapshot"), filename.InTree(query.Get("path"))}
}

// Link returns the page that shows the place.
func (p place) Link() string { return pathWith("/files", "path", p.Path, "snapshot", p.Snapshot) }

// RestoreLink returns the page that offers to restore the place.
func (p place) RestoreLink() string {
	return pathWith("/files/restore", "path", p.Path, "snapshot", p.Snapshot)
}

// Raw returns where the bytes of a file are.
func (p place) Raw() string {
	names := strings.Split(p.Path[1:], "/")
	for i, name := range names {
		names[i] = url.PathEscape(name)
	}
	return rawPath + url.PathEscape(p.Snapshot) + "/" + strings.Join(names, "/")
}

// Name returns the last name of the path.
func (p place) Name() string { return path.Base(p.Path) }

// Kind returns as what a browser can show the file: image, video, audio, text or
// application; empty if it cannot.
func (p place) Kind() string {
	kind, _, _ := strings.Cut(shownType(p.Path), "/")
	return kind
}

// above returns the directories that lead to the place, from the top.
func (p place) above() (out []place) {
	for at := p.Path; at != "/"; {
		at = path.Dir(at)
		out = append(out, place{p.Snapshot, at})
	}
	slices.Reverse(out)
	return out
}

// entryView is an entry of a directory, or one that was found.
type entryView struct {
	place
	Dir      bool
	Type     string
	Size     uint64
	Mtime    int64
	BackupOf int64  // when the snapshot was made in which it was found
	Changes  string // the page that compares it with the version before; empty: it has none
}

func newEntryView(snapshot string, e *controlv1.LsEntry) entryView {
	return entryView{place: place{snapshot, string(e.Path)}, Dir: e.Type == "dir", Type: e.Type, Size: e.Size, Mtime: e.Mtime}
}

// filesView is a directory, a file with its versions, or what a search found.
type filesView struct {
	place
	Above     []place
	Snapshots []*controlv1.Snapshot // newest first
	Days      []dayView
	Search    string
	Entries   []entryView
	From      int    // how many entries come before
	Next      string // the page with the entries that follow; empty: there are none
	Cut       bool   // the search ended before it had seen all
	Versions  []entryView
	Newest    *entryView // of Versions, if a browser can show it
	Gone      bool       // it is in earlier backups only
}

// showFiles shows files: those of a search, else the place that is asked for.
func (p *Pages) showFiles(r *http.Request) (page, error) {
	query := r.URL.Query()
	view := filesView{place: placeOf(query), Search: strings.TrimSpace(query.Get("search"))}
	view.Above = view.above()
	if view.Search != "" {
		command := []string{"gotong find -i " + quote(searchPattern(view.Search))}
		return page{Title: "Found: " + view.Search, Here: "/files", Command: command, View: &view}, p.search(r.Context(), &view)
	}
	list, err := p.peer.Snapshots(r.Context(), &controlv1.SnapshotsRequest{})
	if err != nil {
		return page{}, err
	}
	slices.Reverse(list.Snapshots)
	view.Snapshots = list.Snapshots[:min(len(list.Snapshots), maxSnapshots)]
	if len(list.Snapshots) == 0 {
		return page{Title: "Where is that file?", Here: "/files", View: &view}, nil
	}
	from, _ := strconv.Atoi(query.Get("from"))
	isFile, err := p.listPlace(r.Context(), &view, max(from, 0))
	if err != nil && view.Path != "/" && view.Snapshot == "" {
		view.Gone, isFile = true, true // unless no backup has it
	} else if err != nil {
		return page{}, err
	}
	if isFile {
		err = p.listVersions(r.Context(), &view)
	} else if !query.Has("path") {
		err = p.openFirst(r.Context(), &view)
		view.Above = view.above()
	}
	if err != nil {
		return page{}, err
	}
	if !isFile {
		view.Days = daysOfPlace(view.place, list.Snapshots, time.Now())
	}
	shown := page{Title: "Where is that file?", Here: "/files", Command: []string{"gotong ls " + quote(view.Snapshot+":"+view.Path)}, View: &view}
	if view.Snapshot == "" {
		shown.Command = []string{"gotong find " + quote(escapeName(view.Path))}
	}
	if view.Path != "/" {
		shown.Title = view.Name()
	}
	return shown, nil
}

// openFirst goes down from the top to the first directory in which there is a choice.
func (p *Pages) openFirst(ctx context.Context, view *filesView) error {
	for range maxSteps {
		if len(view.Entries) != 1 || !view.Entries[0].Dir {
			return nil
		}
		below := filesView{place: view.Entries[0].place}
		if _, err := p.listPlace(ctx, &below, 0); err != nil || len(below.Entries) == 0 {
			return err
		}
		view.place, view.Entries, view.Next = below.place, below.Entries, below.Next
	}
	return nil
}

// listPlace reads the entries of a directory, or reports that the place is no directory.
func (p *Pages) listPlace(ctx context.Context, view *filesView, from int) (isFile bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // what does not fit is not read
	stream, err := p.peer.Ls(ctx, &controlv1.LsRequest{Snapshot: view.Snapshot, Path: []byte(view.Path), Everything: view.Snapshot == ""})
	if err != nil {
		return false, err
	}
	view.From = from
	seen := 0
	err = eachMessage(stream, func(e *controlv1.LsEntry) error {
		if string(e.Path) == view.Path {
			isFile = true
			return errEnough
		}
		if seen++; seen <= from {
			return nil
		}
		if len(view.Entries) == maxRows {
			view.Next = pathWith("/files", "path", view.Path, "snapshot", view.Snapshot, "from", strconv.Itoa(from+maxRows))
			return errEnough
		}
		view.Entries = append(view.Entries, newEntryView(view.Snapshot, e))
		return nil
	})
	return isFile, err
}

// listVersions reads how a file was in the backups.
func (p *Pages) listVersions(ctx context.Context, view *filesView) error {
	stream, err := p.peer.Versions(ctx, &controlv1.VersionsRequest{Path: []byte(view.Path)})
	if err != nil {
		return err
	}
	err = eachMessage(stream, func(m *controlv1.FindMatch) error {
		version := newEntryView(m.Snapshot, m.Entry)
		version.BackupOf = m.TimeUnixNano / 1e9
		view.Versions = append(view.Versions, version)
		if len(view.Versions) == maxRows {
			return errEnough
		}
		return nil
	})
	for i := range view.Versions[:max(len(view.Versions)-1, 0)] {
		if v, older := &view.Versions[i], view.Versions[i+1]; v.Type == "file" && older.Type == "file" && v.Kind() == "text" {
			v.Changes = pathWith("/files/compare", "path", v.Path, "snapshot", v.Snapshot, "old", older.Snapshot)
		}
	}
	if len(view.Versions) > 0 {
		if newest := &view.Versions[0]; newest.Type == "file" && newest.Kind() != "" {
			view.Newest = newest
		}
	}
	return err
}

// escapeName writes a name as a pattern that matches only it.
func escapeName(name string) string {
	escaped := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(name)
	if rest, ok := strings.CutSuffix(escaped, " "); ok {
		escaped = rest + `\ `
	}
	return escaped
}

// searchPattern returns the pattern for what people type: a part of the name, unless they
// wrote a pattern.
func searchPattern(text string) string {
	if strings.ContainsAny(text, "*?/") {
		return text
	}
	return "*" + escapeName(text) + "*"
}

// search finds entries of all snapshots by their name. Of each it has the newest state.
func (p *Pages) search(ctx context.Context, view *filesView) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := p.peer.Find(ctx, &controlv1.FindRequest{Patterns: []string{searchPattern(view.Search)}, IgnoreCase: true, Changed: true})
	if err != nil {
		return err
	}
	found, seen := map[string]bool{}, 0
	return eachMessage(stream, func(m *controlv1.FindMatch) error {
		if seen++; seen > maxMatches {
			view.Cut = true
			return errEnough
		}
		if found[string(m.Entry.Path)] {
			return nil
		}
		if len(view.Entries) == maxRows {
			view.Cut = true
			return errEnough
		}
		found[string(m.Entry.Path)] = true
		entry := newEntryView("", m.Entry)
		entry.BackupOf = m.TimeUnixNano / 1e9
		view.Entries = append(view.Entries, entry)
		return nil
	})
}

// restoreView is what a restore would do.
type restoreView struct {
	place
	Only    []string // names in the directory, if not all of it
	Target  string   // empty: where it was
	Action  string   // address of the form that does it
	Summary *controlv1.RestoreSummary
	Changes []changeCount
}

// changeCount is how many entries something would be done with.
type changeCount struct {
	What  string
	Count uint64
}

// restoreRequest returns what a query wants restored.
func restoreRequest(query url.Values) (*controlv1.RestoreRequest, error) {
	at := placeOf(query)
	target := strings.TrimSpace(query.Get("to"))
	r := &controlv1.RestoreRequest{Snapshot: at.Snapshot, Path: []byte(at.Path[1:]), Target: []byte(target), InPlace: target == "", Everything: at.Snapshot == ""}
	if r.Everything && r.InPlace && at.Path == "/" { // on a new machine, where people have begun to work
		r.Overwrite = "older"
	}
	for _, name := range query["only"] {
		if !utf8.ValidString(name) || strings.ContainsAny(name, "/\n") {
			return nil, badInput("a name that was ticked cannot be picked here: restore it alone")
		}
		r.Include = append(r.Include, "/"+escapeName(name))
	}
	return r, nil
}

// restoreCommand returns the command that restores the same.
func restoreCommand(r *controlv1.RestoreRequest) string {
	command, include := "gotong restore", r.Include
	if !r.Everything {
		command += " " + quote(r.Snapshot+":/"+string(r.Path))
	} else if len(r.Path) > 0 { // the patterns of this command begin at the top
		top := "/" + escapeName(string(r.Path))
		if include = []string{top}; len(r.Include) > 0 {
			include = nil
			for _, line := range r.Include {
				include = append(include, top+line)
			}
		}
	}
	for _, line := range include {
		command += " --include " + quote(line)
	}
	if r.Overwrite != "" {
		command += " --overwrite " + r.Overwrite
	}
	if r.InPlace {
		return command + " --in-place"
	}
	return command + " --target " + quote(string(r.Target))
}

// changeNames says what a restore does with entries, in the order in which people care.
var changeNames = []struct{ action, text string }{
	{"replaced", "replaced by this version"}, {"new", "added"}, {"metadata", "with other times or rights"}, {"unchanged", "as they should be already"}, {"kept", "kept as they are"},
}

// confirmRestore shows what a restore would do, and does nothing yet.
func (p *Pages) confirmRestore(r *http.Request) (page, error) {
	query := r.URL.Query()
	request, err := restoreRequest(query)
	if err != nil {
		return page{}, err
	}
	view := restoreView{place: placeOf(query), Only: query["only"], Target: string(request.Target), Action: "/files/restore?" + query.Encode()}
	command := restoreCommand(request)
	request.DryRun = true
	stream, err := p.peer.Restore(r.Context(), request)
	if err != nil {
		return page{}, err
	}
	if err := eachMessage(stream, func(e *controlv1.RestoreEvent) error {
		if s := e.GetSummary(); s != nil {
			view.Summary = s
		}
		return nil
	}); err != nil {
		return page{}, err
	}
	for _, change := range changeNames {
		if n := view.Summary.GetActions()[change.action]; n > 0 {
			view.Changes = append(view.Changes, changeCount{change.text, n})
		}
	}
	title := "Restore " + view.Name() + "?"
	if view.Path == "/" {
		title = "Restore everything?"
	}
	return page{Title: title, Here: "/files", Command: []string{command}, View: view}, nil
}

// restore puts files back.
func (p *Pages) restore(r *http.Request) (string, error) {
	query := r.URL.Query()
	request, err := restoreRequest(query)
	if err != nil {
		return "", err
	}
	at := placeOf(query)
	back := place{"", path.Dir(at.Path)}.Link()
	title := "Restore of " + at.Name()
	if at.Path == "/" {
		title = "Restore of everything"
	}
	return p.works.start(title, back, []string{restoreCommand(request)}, func(ctx context.Context, w *work) error {
		stream, err := p.peer.Restore(ctx, request)
		if err != nil {
			return err
		}
		return eachMessage(stream, func(e *controlv1.RestoreEvent) error {
			if progress := e.GetProgress(); progress != nil {
				w.say(fmt.Sprintf("%s of %s are back", humanize.Bytes(progress.Bytes), totalText(progress.TotalBytes)))
			}
			if item := e.GetSkipped(); item != nil {
				w.skip(item)
			}
			if s := e.GetSummary(); s != nil {
				done := fmt.Sprintf("Done: %s, %s, in %s.", control.Count(s.Files, "file"), humanize.Bytes(s.Bytes), s.Target)
				if s.Renamed > 0 {
					done += fmt.Sprintf(" %s had to change to fit this system; the command below lists them.", control.Count(s.Renamed, "name"))
				}
				w.say(done)
			}
			return nil
		})
	})
}
