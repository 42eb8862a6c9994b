package web

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"gotong/grid/disk"
	"gotong/grid/settings"
	"gotong/grid/yamlfile"
	controlv1 "gotong/proto/control/v1"
)

// setForm is a backup set as people fill it in. Texts with several lines are lists.
type setForm struct {
	Set     string // that is changed; empty: a new one
	Name    string
	Paths   string
	Exclude string
	Every   string // Value of one of Times
	Keep    string // Value of one of Keeps
	Times   []choice
	Keeps   []choice
	Example string
	Failed  *failure

	YAML string // that results

	commands []string                          // that give the set what it has now
	before   map[string]*controlv1.ConfigValue // fields that the set has before it is changed
}

// choice is an entry of a list from which people choose.
type choice struct{ Value, Text string }

// choices are what can be chosen, and what is chosen now.
type choices struct {
	Now  string
	List []choice
}

// asBefore is the choice that changes nothing.
const asBefore = "as-before"

// times say when a set is backed up. A value with blanks is a cron expression.
var times = []choice{{"1d", "once a day"}, {"0 2 * * *", "each night at 2"}, {"6h", "every 6 hours"}, {"1h", "every hour"}, {"1w", "once a week"}, {"", "only when I say so"}}

// keeps say which of its backups are kept.
var keeps = []choice{{"", "all of them"}, {"thin", "each day for a week, then one a week, a month and a year"}}

// thinKeep are the rules of the second of keeps.
var thinKeep = map[string]string{"keep.daily": "7", "keep.weekly": "5", "keep.monthly": "12", "keep.yearly": "10"}

func (f *setForm) page() page {
	f.Times, f.Keeps = slices.Clone(times), slices.Clone(keeps)
	command := []string{"gotong backup --every 1d --name NAME PATH"}
	title := "Back up a folder"
	if f.Set != "" {
		title = "Change the backup " + f.Set
		f.Times = append(f.Times, choice{asBefore, "as before"})
		f.Keeps = append(f.Keeps, choice{asBefore, "as before"})
		command = append(f.commands, "gotong config unset "+strings.TrimSuffix(setKey(f.Set), "."))
	}
	f.Example = "/home/me/Pictures"
	if home, err := os.UserHomeDir(); err == nil {
		f.Example = filepath.Join(home, "Pictures")
	}
	return page{Title: title, Here: "/backups", Command: command, View: f}
}

// setKey returns what the keys of a set begin with.
func setKey(set string) string { return "backup.sets." + set + "." }

// showSet shows the form for a new set, or for one that exists. What is filled in already
// changes nothing yet: then the form shows what would result.
func (p *Pages) showSet(r *http.Request) (page, error) {
	query := r.URL.Query()
	f := &setForm{Every: "1d", Keep: "thin"}
	if set := query.Get("set"); set != "" {
		values, err := p.valuesOfSet(r.Context(), set)
		if err != nil {
			return page{}, err
		}
		f = &setForm{Set: set, Name: set, Every: asBefore, Keep: asBefore, before: values,
			Paths: strings.Join(values["paths"].GetEntries(), "\n"), Exclude: strings.Join(values["exclude"].GetEntries(), "\n")}
		if f.Paths == "" {
			return page{}, badInput("there is no set " + set)
		}
		f.YAML = f.yaml(linesOf(f.Paths))
	}
	if query.Has("paths") {
		f = newSetForm(query)
		paths, err := p.checkSet(r.Context(), f)
		if err != nil {
			failed := explain(err)
			f.Failed = &failed
		} else {
			f.YAML = f.yaml(paths)
		}
	}
	for _, field := range slices.Sorted(maps.Keys(f.before)) {
		line := "gotong config set " + f.before[field].Key
		for _, value := range valuesOf(f.before[field]) {
			line += " " + quote(value)
		}
		f.commands = append(f.commands, line)
	}
	return f.page(), nil
}

// newSetForm returns the form as it was filled in.
func newSetForm(fields url.Values) *setForm {
	return &setForm{Set: fields.Get("set"), Name: strings.ToLower(strings.TrimSpace(fields.Get("name"))), Paths: fields.Get("paths"),
		Exclude: fields.Get("exclude"), Every: fields.Get("every"), Keep: fields.Get("keep")}
}

// yaml returns the set as the configuration file has it after the changes of the form.
func (f *setForm) yaml(paths []string) string {
	values := map[string][]string{}
	lists := map[string]bool{"paths": true, "exclude": true}
	for field, v := range f.before {
		values[field], lists[field] = valuesOf(v), v.List
	}
	for _, change := range f.changes(paths) {
		field := strings.TrimPrefix(change.Key, setKey(f.Name))
		if values[field] = change.Values; change.Unset {
			delete(values, field)
		}
	}
	text := "backup:\n  sets:\n    " + yamlfile.Quote(f.Name) + ":\n"
	section := ""
	for _, field := range slices.Sorted(maps.Keys(values)) {
		indent, name := "      ", field
		if above, below, nested := strings.Cut(field, "."); nested {
			if above != section {
				text += indent + above + ":\n"
			}
			section, indent, name = above, indent+"  ", below
		}
		text += indent + name + ":"
		if !lists[field] {
			text += " " + yamlfile.Quote(strings.Join(values[field], "")) + "\n"
			continue
		}
		text += "\n"
		for _, entry := range values[field] {
			text += indent + "  - " + yamlfile.Quote(entry) + "\n"
		}
	}
	return text
}

// valuesOfSet returns what the configuration says of a set, by field.
func (p *Pages) valuesOfSet(ctx context.Context, set string) (map[string]*controlv1.ConfigValue, error) {
	values, err := p.peer.ConfigValues(ctx, &controlv1.ConfigValuesRequest{})
	if err != nil {
		return nil, err
	}
	out := map[string]*controlv1.ConfigValue{}
	for _, v := range values.Values {
		if field, ok := strings.CutPrefix(v.Key, setKey(set)); ok {
			out[field] = v
		}
	}
	return out, nil
}

// valuesOf returns the entries of a list, or the one value of another setting.
func valuesOf(v *controlv1.ConfigValue) []string {
	if v.List {
		return v.Entries
	}
	return []string{v.Value}
}

var noNameLetter = regexp.MustCompile(`[^a-z0-9_-]+`)

// nameOf returns a name for a set after its first path.
func nameOf(path string) string {
	name := strings.Trim(noNameLetter.ReplaceAllString(strings.ToLower(filepath.Base(path)), "-"), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), 32)], "-"), "everything")
}

// linesOf returns the lines of a text that are not blank.
func linesOf(text string) (out []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			out = append(out, line)
		}
	}
	return out
}

// editSet makes or changes a set, and backs it up.
func (p *Pages) editSet(r *http.Request) (string, page, error) {
	if err := r.ParseForm(); err != nil {
		return "", page{}, badInput(err.Error())
	}
	f := newSetForm(r.PostForm)
	again := func(err error) (string, page, error) {
		failed := explain(err)
		f.Failed = &failed
		return "", f.page(), nil
	}
	paths, err := p.checkSet(r.Context(), f)
	if err != nil {
		return again(err)
	}
	if err := p.change(r.Context(), f.changes(paths)...); err != nil {
		return again(err)
	}
	next, err := p.startBackup(f.Name)
	return next, page{}, err
}

// checkSet returns the paths of a form. It completes the form, and returns an error for what
// the configuration would accept and people do not mean.
func (p *Pages) checkSet(ctx context.Context, f *setForm) ([]string, error) {
	paths := linesOf(f.Paths)
	if len(paths) == 0 {
		return nil, badInput("no folder is named")
	}
	if f.Name == "" {
		f.Name = nameOf(paths[0])
	}
	for _, path := range paths {
		if !filepath.IsAbs(path) && !disk.IsBelowHome(path) {
			return nil, badInput(fmt.Sprintf("%q is not a whole path", path))
		}
		full, err := disk.ExpandHome(path)
		if err != nil {
			return nil, badInput(err.Error())
		}
		if _, err := os.Lstat(full); os.IsNotExist(err) {
			return nil, badInput("there is no " + path)
		}
	}
	if !settings.SetName.MatchString(f.Name) {
		return nil, badInput(fmt.Sprintf("%q cannot be the name of a backup, which has up to 32 letters, digits, - and _", f.Name))
	}
	if f.Set != "" {
		f.Name = f.Set
	}
	values, err := p.valuesOfSet(ctx, f.Name)
	if err == nil && f.Set == "" && len(values) > 0 {
		return nil, badInput("there is a backup " + f.Name + " already: choose another name")
	}
	f.before = values
	return paths, err
}

// changes returns what makes the set in the configuration.
func (f *setForm) changes(paths []string) []settings.Change {
	key := setKey(f.Name)
	list := []settings.Change{{Key: key + "paths", Values: paths}}
	set := func(field string, values ...string) {
		if len(values) > 0 && values[0] != "" {
			list = append(list, settings.Change{Key: key + field, Values: values})
		} else if f.before[field] != nil {
			list = append(list, settings.Change{Key: key + field, Unset: true})
		}
	}
	set("exclude", linesOf(f.Exclude)...)
	if f.Every != asBefore {
		every, cron := f.Every, ""
		if strings.Contains(every, " ") {
			every, cron = "", every
		}
		set("every", every)
		set("cron", cron)
	}
	if f.Keep == asBefore {
		return list
	}
	rules := map[string]string{}
	if f.Keep != "" {
		rules = thinKeep
	}
	for _, field := range slices.Sorted(maps.Keys(f.before)) {
		if strings.HasPrefix(field, "keep.") && rules[field] == "" {
			set(field)
		}
	}
	for _, field := range slices.Sorted(maps.Keys(rules)) {
		set(field, rules[field])
	}
	return list
}

// change changes the configuration and has the peer go by it.
func (p *Pages) change(ctx context.Context, changes ...settings.Change) error {
	if p.edit == nil {
		return badInput("the configuration of this peer cannot be changed here")
	}
	if err := p.edit(changes...); err != nil {
		return badInput(err.Error())
	}
	_, err := p.peer.ConfigReload(ctx, &controlv1.ConfigReloadRequest{})
	return err
}
