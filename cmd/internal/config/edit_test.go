package config

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// TestSetOwnerLimit: an entry is written where it belongs, and all else stays as it was
// typed. A file in which that is not safe stays whole.
func TestSetOwnerLimit(t *testing.T) {
	for _, test := range []struct{ name, text, old, want string }{
		{"no file", "", "", "store:\n  owners: [\"é=5GB\"]\n"},
		{"no end of line", "name: a # b", "", "name: a # b\nstore:\n  owners: [\"é=5GB\"]\n"},
		{"no limits", "store: # mine\n    # leave some\n    keep_free: 2GB\nname: a\n", "", "store: # mine\n    owners: [\"é=5GB\"]\n    # leave some\n    keep_free: 2GB\nname: a\n"},
		{"empty list", "store:\n  owners: [] # none\n", "", "store:\n  owners: [\"é=5GB\"] # none\n"},
		{"list", "store:\n  owners: [nas=1GB] # one\n", "", "store:\n  owners: [\"é=5GB\", nas=1GB] # one\n"},
		{"lines", "store:\n  owners:\n  # the old one\n  - nas=1GB\n  - b=2GB\n", "", "store:\n  owners:\n  - \"é=5GB\"\n  # the old one\n  - nas=1GB\n  - b=2GB\n"},
		{"replaced", "store:\n  owners:\n  - nas=1GB\n  - é=2GB # ü\n  - 'b=1GB'\n", "é=2GB", "store:\n  owners:\n  - nas=1GB\n  - \"é=5GB\" # ü\n  - 'b=1GB'\n"},
		{"replaced in quotes", "store: {owners: ['it''s=2GB', \"b=1GB\"], keep_free: 2GB}\n", "it's=2GB", "store: {owners: [\"é=5GB\", \"b=1GB\"], keep_free: 2GB}\n"},
		{"Windows", "name: a\r\nstore:\r\n  owners: []\r\n", "", "name: a\r\nstore:\r\n  owners: [\"é=5GB\"]\r\n"},

		{"one text", "store:\n  owners: nas=1GB # one\n", "", "store:\n  owners: [\"é=5GB\", \"nas=1GB\"] # one\n"},
		{"all in braces", "{name: a}\n", "", "{store: {owners: [\"é=5GB\"]}, name: a}\n"},

		{"an alias", "store: {owners: &o [nas=1GB]}\ndonate:\n  accept: *o\n", "", ""},
		{"not valid", "store:\n  ownrs: []\n", "", ""},
	} {
		home := t.TempDir()
		file := filepath.Join(home, FileName)
		if test.text != "" {
			if err := os.WriteFile(file, []byte(test.text), 0o640); err != nil {
				t.Fatal(err)
			}
		}
		err := SetOwnerLimit(home, test.old, "é=5GB")
		got, _ := os.ReadFile(file)
		if test.want == "" {
			if err == nil || string(got) != test.text {
				t.Errorf("%s: became %q, %v", test.name, got, err)
			}
			if test.name != "not valid" && !strings.Contains(err.Error(), `owners: ["é=5GB"`) {
				t.Errorf("%s: %v does not say what to write", test.name, err)
			}
			continue
		}
		if err != nil || string(got) != test.want {
			t.Errorf("%s: became %q, %v", test.name, got, err)
		}
		if info, err := os.Stat(file); test.text != "" && runtime.GOOS != "windows" && (err != nil || info.Mode().Perm() != 0o640) {
			t.Errorf("%s: mode %v, %v", test.name, info.Mode(), err)
		}
	}
}

// TestEdit: a setting is written, replaced or removed where it stands, and all else stays
// as it was typed. What would not be valid changes nothing.
func TestEdit(t *testing.T) {
	set := func(key string, values ...string) Change { return Change{Key: key, Values: values} }
	unset := func(key string) Change { return Change{Key: key, Unset: true} }
	photos := []Change{set("backup.sets.photos.paths", "~/My Pictures", "~/srv"), set("backup.sets.photos.every", "1d")}
	for _, test := range []struct {
		name, text string
		changes    []Change
		want       string
	}{
		{"new", "# mine\n", []Change{set("give", "200GB")}, "# mine\ngive: 200GB\n"},
		{"replaced", "give: 1GB # for now\nname: a\n", []Change{set("give", "200GB")}, "give: 200GB # for now\nname: a\n"},
		{"empty", "give: # later\nname: a\n", []Change{set("give", "0B")}, "give: 0B # later\nname: a\n"},
		{"capitals", "Give: 1GB\n", []Change{set("GIVE", "2GB")}, "Give: 2GB\n"},
		{"two wrong before", "give: 5\nslots: many\n", []Change{set("give", "5GB")}, "give: 5GB\nslots: many\n"},
		{"another wrong before", "give: 5\nslots: many\n", []Change{set("name", "ada")}, "give: 5\nslots: many\nname: ada\n"},
		{"still wrong", "give: 5\nslots: many\n", []Change{set("slots", "few")}, ""},
		{"wrong before", "give: 5\n", []Change{set("give", "5GB")}, "give: 5GB\n"},
		{"text", "", []Change{set("name", "on: it # is")}, "name: \"on: it # is\"\n"},
		{"truth", "store:\n  fair_share: yes\n", []Change{set("store.fair_share", "false")}, "store:\n  fair_share: false\n"},
		{"two sections", "store:\n  keep_free: 2GB\n", []Change{set("network.up", "2MB"), set("store.fair_share", "false")},
			"store:\n  fair_share: false\n  keep_free: 2GB\nnetwork:\n  up: 2MB\n"},

		{"set", "name: a\n", photos, "name: a\nbackup:\n  sets:\n    photos:\n      paths: [\"~/My Pictures\", ~/srv]\n      every: 1d\n"},
		{"set in the sample", "backup:\n  sets: {} # none yet\n  # of friends\n  spool: 1GB\n", photos,
			"backup:\n  sets: # none yet\n    photos:\n      paths: [\"~/My Pictures\", ~/srv]\n      every: 1d\n  # of friends\n  spool: 1GB\n"},
		{"second set", "backup:\n  sets:\n    # letters\n    a:\n      paths:\n      - ~/a\n", photos,
			"backup:\n  sets:\n    photos:\n      paths: [\"~/My Pictures\", ~/srv]\n      every: 1d\n    # letters\n    a:\n      paths:\n      - ~/a\n"},
		{"set again", "backup:\n  sets:\n    photos:\n      paths:\n      - ~/old # gone\n      - ~/srv # scans\n      every: 2d # enough\n", photos,
			"backup:\n  sets:\n    photos:\n      paths:\n      - \"~/My Pictures\" # gone\n      - ~/srv # scans\n      every: 1d # enough\n"},

		{"longer list", "advertise: [a:1, b:2] # two\n", []Change{set("advertise", "a:1", "b:2", "c:3")}, "advertise: [a:1, b:2, \"c:3\"] # two\n"},
		{"shorter list", "advertise: [a:1, b:2, c:3]\n", []Change{set("advertise", "a:1", "c:3")}, "advertise: [a:1, c:3]\n"},
		{"shorter at its end", "advertise: [a:1, b:2, c:3]\n", []Change{set("advertise", "a:1")}, "advertise: [a:1]\n"},
		{"lines less", "advertise:\n- a:1 # one\n- b:2\n- c:3 # three\n", []Change{set("advertise", "a:1", "c:3")}, "advertise:\n- a:1 # one\n- c:3 # three\n"},
		{"lines more", "advertise:\n- a:1 # one\n", []Change{set("advertise", "a:1", "b:2")}, "advertise:\n- a:1 # one\n- \"b:2\"\n"},
		{"no lines", "advertise: # none\n- a:1\nname: a\n", []Change{TypedChange("advertise", []string{""})}, "advertise: [] # none\nname: a\n"},
		{"windows", "donate:\n  hours: []\n", []Change{set("donate.hours", "sat,sun 10:00-12:00")}, "donate:\n  hours: [\"sat,sun 10:00-12:00\"]\n"},

		{"typed", "", []Change{TypedChange("Advertise", []string{"a:1,b:2"})}, "advertise: [\"a:1\", \"b:2\"]\n"},
		{"comma in a name", "", []Change{TypedChange("backup.sets.a.paths", []string{"~/a,b"})}, "backup:\n  sets:\n    a:\n      paths: [\"~/a,b\"]\n"},

		{"removed", "# a\nname: a\n# give\ngive: 1GB\n", []Change{unset("name")}, "# a\n# give\ngive: 1GB\n"},
		{"removed in braces", "store: {keep_free: 2GB, fair_share: no}\n", []Change{unset("store.fair_share")}, "store: {keep_free: 2GB}\n"},
		{"removed set", "backup:\n  sets:\n    a:\n      paths: [~/a]\n      keep:\n        daily: 3\n    b: # other\n      paths: [~/b]\n", []Change{unset("backup.sets.a")},
			"backup:\n  sets:\n    b: # other\n      paths: [~/b]\n"},
		{"removed last", "name: a\ndonate:\n  hours: [a]\ngive: 1GB\n", []Change{unset("donate.hours")}, "name: a\ngive: 1GB\n"},
		{"removed last set", "backup:\n  spool: 1GB\n  sets:\n    a:\n      paths: [~/a]\n", []Change{unset("backup.sets.a")}, "backup:\n  spool: 1GB\n"},
		{"removed with a comment above", "donate:\n  # at night\n  hours: [a]\n", []Change{unset("donate.hours")}, "donate:\n  # at night\n"},
		{"not there", "name: a\n", []Change{unset("give")}, ""},

		{"unknown", "name: a\n", []Change{set("gives", "1GB")}, ""},
		{"no value", "name: a\n", []Change{set("store", "1GB")}, ""},
		{"not valid", "name: a\n", []Change{set("give", "lots")}, ""},
		{"no unit", "name: a\n", []Change{set("give", "5")}, ""},
		{"two values", "name: a\n", []Change{set("give", "5GB", "6GB")}, ""},
		{"set without paths", "name: a\n", []Change{set("backup.sets.a.every", "1d")}, ""},
		{"over lines", "name: |\n  a\n  b\ngive: 1GB\n", []Change{set("name", "a")}, ""},
	} {
		home := t.TempDir()
		file := filepath.Join(home, FileName)
		if err := os.WriteFile(file, []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := Edit(home, test.changes...)
		got, _ := os.ReadFile(file)
		if test.want == "" {
			if err == nil || string(got) != test.text {
				t.Errorf("%s: became %q, %v", test.name, got, err)
			}
		} else if err != nil || string(got) != test.want {
			t.Errorf("%s: became\n%s, %v; want\n%s", test.name, got, err, test.want)
		}
	}
}
