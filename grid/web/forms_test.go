package web_test

import (
	"errors"
	"fmt"
	"html"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"gotong/grid/yamlfile"
)

// editText returns what was changed in the configuration, a line for each key.
func (b *browser) editText() string {
	var out strings.Builder
	for _, c := range b.edits {
		if c.Unset {
			fmt.Fprintf(&out, "-%s\n", c.Key)
		} else {
			fmt.Fprintf(&out, "%s=%s\n", c.Key, strings.Join(c.Values, "|"))
		}
	}
	b.edits = nil
	return out.String()
}

func TestNewBackupFromForm(t *testing.T) {
	b := logIn(t, &fakePeer{})
	dir := filepath.Join(t.TempDir(), "My Letters")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	b.wantPage("/backups/edit", `name="paths"`, "each night at 2")
	for name, c := range map[string]struct{ paths, set, want string }{
		"no folder":         {"", "", "no folder is named"},
		"not there":         {dir + "/none", "", "there is no " + dir},
		"a part of a path":  {"letters", "", "is not a whole path"},
		"a name with signs": {dir, "my letters", "cannot be the name"},
		"a name twice":      {dir, "photos", "already"},
	} {
		status, page := b.fill("/backups/edit", "paths", c.paths, "name", c.set, "every", "1d")
		if status != 422 || !strings.Contains(page, c.want) || b.editText() != "" {
			t.Errorf("%s: status %d: %s", name, status, page)
		}
	}
	b.fill("/backups/edit", "paths", dir+"\n", "every", "0 2 * * *", "keep", "thin", "exclude", "*.tmp\n\n*.bak")
	want := "backup.sets.my-letters.paths=" + dir + "\nbackup.sets.my-letters.exclude=*.tmp|*.bak\nbackup.sets.my-letters.cron=0 2 * * *\n" +
		"backup.sets.my-letters.keep.daily=7\nbackup.sets.my-letters.keep.monthly=12\nbackup.sets.my-letters.keep.weekly=5\nbackup.sets.my-letters.keep.yearly=10\n"
	if got := b.editText(); got != want {
		t.Errorf("changed:\n%s\nwant:\n%s", got, want)
	}

	// What the configuration refuses is said above the form, which keeps what was typed.
	b.refused = errors.New("the disk is full")
	if status, page := b.fill("/backups/edit", "paths", dir, "every", "6h"); status != 422 || !strings.Contains(page, "the disk is full") || !strings.Contains(page, dir+"</textarea>") {
		t.Errorf("status %d: %s", status, page)
	}
}

func TestChangeOfBackup(t *testing.T) {
	b := logIn(t, &fakePeer{})
	b.wantPage("/backups/edit?set=photos", "/a b\n/c</textarea>", `value="as-before" selected`, "gotong config set backup.sets.photos.paths &#39;/a b&#39; /c")
	dir := t.TempDir()
	b.fill("/backups/edit", "set", "photos", "name", "other", "paths", dir, "every", "as-before", "keep", "")
	if got := b.editText(); got != "backup.sets.photos.paths="+dir+"\n-backup.sets.photos.keep.last\n" {
		t.Errorf("changed:\n%s", got)
	}
}

// The form shows what the configuration would have, and changes nothing by that.
func TestResultOfBackupForm(t *testing.T) {
	b := logIn(t, &fakePeer{})
	b.wantPage("/backups/edit?set=photos", "backup:\n  sets:\n    photos:\n      keep:\n        last: 3\n      paths:\n        - &#34;/a b&#34;\n        - /c\n</code>")
	dir := t.TempDir()
	quoted := html.EscapeString(yamlfile.Quote(dir))
	filled := url.Values{"set": {"photos"}, "paths": {dir}, "every": {"0 2 * * *"}, "keep": {"thin"}, "exclude": {"*.tmp"}}
	b.wantPage("/backups/edit?"+filled.Encode(), dir+"</textarea>", `value="0 2 * * *" selected`,
		"photos:\n      cron: &#34;0 2 * * *&#34;\n      exclude:\n        - &#34;*.tmp&#34;\n      keep:\n        daily: 7\n        monthly: 12\n        weekly: 5\n        yearly: 10\n      paths:\n        - "+quoted+"\n</code>")
	b.wantPage("/backups/edit?set=photos&paths=letters", "is not a whole path")
	b.wantPage("/backups/edit?name=letters&every=1d&paths="+url.QueryEscape(dir), "letters:\n      every: 1d\n      paths:\n        - "+quoted+"\n</code>")
	if got := b.editText(); got != "" {
		t.Errorf("changed:\n%s", got)
	}
}

func TestChangeOfSetting(t *testing.T) {
	b := logIn(t, &fakePeer{})
	b.wantPage("/settings/edit?key=give", "200GB</textarea>")
	if status, _ := b.fill("/settings/edit", "key", "give", "value", " 300GB "); status != 200 || b.editText() != "give=300GB\n" {
		t.Errorf("status %d", status)
	}
	b.fill("/settings/edit", "key", "give", "unset", "yes")
	if got := b.editText(); got != "-give\n" {
		t.Errorf("changed %s", got)
	}

	// What can name a program is shown as the line for the terminal, and never changed.
	b.wantPage("/settings/edit?key=notify.to", "gotong config set notify.to VALUE")
	if status, page := b.fill("/settings/edit", "key", "notify.to", "value", "exec:/bin/sh"); status != 422 || !strings.Contains(page, "gotong config set notify.to") || b.editText() != "" {
		t.Errorf("status %d: %s", status, page)
	}
	if status, _ := b.fill("/settings/edit", "key", "nothing", "value", "x"); status != 400 {
		t.Errorf("status %d for a setting that does not exist", status)
	}
}

func TestLimitsOfGiving(t *testing.T) {
	b := logIn(t, &fakePeer{})
	b.wantPage("/giving/limits", "Friends may use 200 GB; up to 2 tasks run when nobody has used this machine for 3 minutes. At most 500 kB are sent each second.",
		`name="give" value="200GB"`, "gotong config set donate.idle 3m")
	if status, _ := b.fill("/giving/limits", "give", "1TB", "slots", "2", "donate.idle", "0", "network.up", "500kB"); status != 200 {
		t.Errorf("status %d", status)
	}
	if got := b.editText(); got != "give=1TB\ndonate.idle=0\nnetwork.down=0\n" {
		t.Errorf("changed:\n%s", got)
	}
	b.refused = errors.New("give: want a number with a unit")
	if status, page := b.fill("/giving/limits", "give", "much"); status != 422 || !strings.Contains(page, "want a number with a unit") || !strings.Contains(page, `value="much"`) {
		t.Errorf("status %d: %s", status, page)
	}
}
