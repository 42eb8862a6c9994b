package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"gotong/grid/disk"
	"gotong/grid/settings"
	"gotong/grid/textfile"
	"gotong/grid/yamlfile"
)

// Change is another value for one key of the configuration file.
type Change = settings.Change

// Edit changes the configuration file of a home. All else in the file stays as it was
// typed, comments too. If that cannot be done safely, or if it would add a fault, nothing
// is changed and the error says why. Faults of other keys may stay.
func Edit(home string, changes ...Change) error {
	return editFile(home, func(map[string]setting) ([]Change, error) { return changes, nil })
}

// ErrNotSet says that a change removes a key that the file does not have.
var ErrNotSet = errors.New("it is not set")

// TypedChange returns the change that somebody means who types values behind a key. One
// value may have several entries of a list, as in a variable of the environment.
func TypedChange(key string, values []string) Change {
	c := Change{Key: strings.ToLower(key), Values: values}
	if example, _ := exampleOf(c.Key); len(values) == 1 {
		if _, list := example.([]string); list {
			if entries, err := entriesOf(setting{key: c.Key, texts: values}); err == nil { // else the comma is a part of a name
				c.Values = entries
			}
		}
	}
	return c
}

// SetOwnerLimit writes an entry of store.owners into the configuration file of a home: in
// place of an old one, or as a new one if the list does not have the old one.
func SetOwnerLimit(home, old, entry string) error {
	return editList(home, "store.owners", func(entries []string) []string {
		if i := slices.Index(entries, old); i >= 0 {
			entries[i] = entry
			return entries
		}
		return slices.Insert(entries, 0, entry)
	})
}

// RefuseTasks adds an owner to donate.deny in the configuration file of a home, or takes
// the owner out of it.
func RefuseTasks(home, owner string, refuse bool) error {
	return editList(home, "donate.deny", func(entries []string) []string {
		entries = slices.DeleteFunc(entries, func(entry string) bool { return entry == owner })
		if refuse {
			entries = append(entries, owner)
		}
		return entries
	})
}

// editList changes the entries of a list in the configuration file of a home. change may
// change the slice that it gets.
func editList(home, key string, change func(entries []string) []string) error {
	return editFile(home, func(now map[string]setting) ([]Change, error) {
		var entries []string
		if list, ok := now[key]; ok && !list.null {
			var err error
			if entries, err = entriesOf(list); err != nil {
				return nil, err
			}
		}
		return []Change{{Key: key, Values: change(slices.Clone(entries))}}, nil
	})
}

// editFile makes the changes that follow from the settings of the file.
func editFile(home string, decide func(map[string]setting) ([]Change, error)) error {
	file := filepath.Join(home, FileName)
	raw, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	before, err := settingsOf(raw)
	if err != nil {
		return fmt.Errorf("the configuration %s is not valid: %w", file, err)
	}
	changes, err := decide(before)
	if err != nil {
		return err
	}
	for i := range changes {
		if changes[i], err = completeChange(changes[i]); err != nil {
			return err
		}
		if changes[i].Unset && !hasKey(before, changes[i].Key) {
			return fmt.Errorf("%s: %w", changes[i].Key, ErrNotSet)
		}
	}
	text, err := editAll(raw, before, changes)
	mode := fs.FileMode(0o600)
	if info, missing := os.Lstat(file); missing == nil {
		if mode = info.Mode(); err == nil && !mode.IsRegular() {
			err = errors.New("the file is a link")
		}
	}
	if err != nil {
		return fmt.Errorf("%s is not changed, because %w; %s", file, err, byHand(changes))
	}
	if faults := faultsOf(text, file); len(faults) > 0 && (len(faultsOf(raw, file)) == 0 || slices.ContainsFunc(faults, isAbout(changes))) {
		for i, fault := range faults { // its line is one of a file that was not written
			faults[i] = errors.New(lineOfFault.ReplaceAllString(fault.Error(), ""))
		}
		return errors.Join(faults...)
	}
	return disk.WriteFile(file, text, mode.Perm())
}

// faultsOf returns each fault of a configuration.
func faultsOf(text []byte, file string) []error {
	loaded, err := loadText(text, file, nil, nil)
	if err == nil {
		return loaded.Refused
	}
	return splitJoined(err)
}

// splitJoined returns the errors that were joined into one, at any depth.
func splitJoined(err error) (out []error) {
	for inner := err; inner != nil; inner = errors.Unwrap(inner) {
		if several, ok := inner.(interface{ Unwrap() []error }); ok {
			for _, one := range several.Unwrap() {
				out = append(out, splitJoined(one)...)
			}
			return out
		}
	}
	return []error{err}
}

var (
	lineOfFault = regexp.MustCompile(`^line [0-9]+: `)
	faultyKey   = regexp.MustCompile(`^(?:line [0-9]+: )?([A-Za-z0-9_. -]+): `)
)

// isAbout returns a function that reports whether a fault is one of a changed key. Others
// were there before, so that values that are not valid can be mended one by one.
func isAbout(changes []Change) func(error) bool {
	return func(fault error) bool {
		found := faultyKey.FindStringSubmatch(fault.Error())
		return found == nil || slices.ContainsFunc(changes, func(c Change) bool {
			return strings.HasPrefix(c.Key+".", found[1]+".") || strings.HasPrefix(found[1]+".", c.Key+".")
		})
	}
}

// hasKey reports whether a file sets a key, or one below it.
func hasKey(file map[string]setting, key string) bool {
	for set := range file {
		if set == key || strings.HasPrefix(set, key+".") {
			return true
		}
	}
	return false
}

// completeChange checks the key of a change, and that it has one value unless it is a list.
func completeChange(c Change) (Change, error) {
	c.Key = strings.ToLower(c.Key)
	value, known := exampleOf(c.Key)
	if c.Unset && (known || isSet(c.Key) || isSection(c.Key)) {
		return c, nil
	}
	if !known {
		return c, unknownKey(c.Key)
	}
	if _, list := value.([]string); list {
		return c, nil
	}
	if len(c.Values) != 1 {
		return c, fmt.Errorf("%s has one value, not %d", c.Key, len(c.Values))
	}
	return c, nil
}

// unknownKey returns an error that names the settings that may be meant: those that begin
// with the key, or have a part that begins with its last one.
func unknownKey(key string) error {
	var near []string
	last := "." + key[strings.LastIndexByte("."+key, '.'):]
	for known := range flatten(settings.DefaultConfig()) {
		if strings.HasPrefix(known, key) || last != "." && strings.Contains("."+known, last) {
			near = append(near, known)
		}
	}
	slices.Sort(near)
	if len(near) == 0 {
		return fmt.Errorf("there is no setting %q", key)
	}
	return fmt.Errorf("there is no setting %q; there is %s", key, strings.Join(near, ", "))
}

// byHand says what a user can do in place of changes that were not made.
func byHand(changes []Change) string {
	var lines []string
	for _, c := range changes {
		section, name := parentOf(c.Key), c.Key[len(parentOf(c.Key)):]
		line := "write there yourself: "
		if c.Unset {
			line = "remove there yourself: "
		} else {
			name += ": " + valueText(c)
		}
		if section != "" {
			line = strings.Replace(line, "there yourself", "there yourself, below "+section, 1)
		}
		lines = append(lines, line+strings.TrimPrefix(name, "."))
	}
	return strings.Join(lines, "; ")
}

// settingsOf returns what the text of a file sets, by key.
func settingsOf(raw []byte) (map[string]setting, error) {
	r, err := readSettings("", raw)
	if err != nil {
		return nil, err
	}
	out := map[string]setting{}
	for key, s := range r.out {
		out[key] = s.(setting)
	}
	return out, nil
}

// saysTheSame reports whether two settings were typed alike.
func (s setting) saysTheSame(other setting) bool {
	return slices.Equal(s.texts, other.texts) && s.list == other.list && s.null == other.null && s.converted == other.converted &&
		(s.doubt == nil) == (other.doubt == nil)
}

// checkEdited returns an error unless a text sets what the changes want, and all else as
// before.
func checkEdited(text []byte, before map[string]setting, changes []Change) error {
	after, err := settingsOf(text)
	if err != nil {
		return errNotPlain
	}
	for _, c := range changes {
		if !c.Unset && !slices.Equal(after[c.Key].texts, c.Values) {
			return errNotPlain
		}
		for _, all := range []map[string]setting{before, after} {
			for key := range all {
				if key == c.Key || c.Unset && strings.HasPrefix(key, c.Key+".") {
					if _, left := after[key]; left && c.Unset {
						return errNotPlain
					}
					delete(before, key)
					delete(after, key)
				}
			}
		}
	}
	for key := range after {
		if _, old := before[key]; !old {
			return errNotPlain
		}
	}
	for key, old := range before {
		if now, left := after[key]; !left || !now.saysTheSame(old) {
			return errNotPlain
		}
	}
	return nil
}

var errNotPlain = errors.New("it is written in an unusual way")

// editAll returns the text of a configuration with the changes made.
func editAll(raw []byte, before map[string]setting, changes []Change) ([]byte, error) {
	text, err := textfile.Decode(raw)
	if err != nil {
		return nil, err
	}
	windows := !bytes.Equal(text, raw)
	if windows && !bytes.Equal(withReturns(text), raw) {
		return nil, errors.New("it is in an unusual encoding")
	}
	for _, c := range slices.Backward(changes) { // a new key stands above the others
		document, err := yamlfile.Parse(text)
		if err != nil {
			return nil, errNotPlain
		}
		e := textEditor{document: document, text: text}
		if err := e.change(c); err != nil {
			return nil, err
		}
		text = e.result()
	}
	if err := checkEdited(text, before, changes); err != nil {
		return nil, err
	}
	if windows {
		text = withReturns(text)
	}
	return text, nil
}

func withReturns(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")) }
