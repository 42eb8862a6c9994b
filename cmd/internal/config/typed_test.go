package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"gotong/grid/settings"
)

func write(t interface{ Fatal(...any) }, dir, text string) string {
	file := filepath.Join(dir, FileName)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestScalarsAsTyped: any text that somebody types into the file, without quotes or
// with them, comes through as it was typed, or is refused.
func TestScalarsAsTyped(t *testing.T) {
	dir := t.TempDir()
	special := rapid.SampledFrom([]string{"~", "null", "Null", "yes", "no", "on", "off", "true", "FALSE", "007", "010", "0x10", "0o17", "1_000", "1.10", "1e3",
		".inf", ".nan", "+5", "-0", "2024-01-01", "2001-12-14t21:59:43.10-05:00", "12:30:45", "!important", "!keep", "&cache", "&a b", "!a b", "!!str 010", "*.tmp", "*tmp", "#recycle",
		"Disk #2", "a #b", "@home", "%x", "`x`", "a: b", "a:b", "- x", "?x", "? x", "|", ">", "|x", "=", "<<", "[", "]", "{a}", "a, b", "a,b", "\"a", "'a'", "a\"b", "\\", "...", "---", "!", "&", "*", "!%41", "!!", "!<x>"})
	text := rapid.OneOf(special, rapid.StringMatching(`[!-~]{1,6}`), rapid.StringMatching(`[!&*~#:,'"\[\]{}|>%@0-9a-c_. äß漢-]{1,8}`))
	rapid.Check(t, func(t *rapid.T) {
		typed := strings.TrimSpace(text.Draw(t, "text"))
		if typed == "" || strings.HasPrefix(typed, "#") || strings.Contains(typed, " #") { // a comment
			return
		}
		quotes := rapid.SampledFrom([]string{"", "'", `"`}).Draw(t, "quotes")
		written := typed
		switch quotes {
		case "'":
			written = "'" + strings.ReplaceAll(typed, "'", "''") + "'"
		case `"`:
			written = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(typed) + `"`
		default:
			if strings.ContainsAny(typed[:1], `'"|>[{`) || strings.HasPrefix(typed, "!!") || typed == "---" || typed == "..." { // written as YAML
				return
			}
		}
		file := write(t, dir, "site: "+written+"\nbackup:\n  sets:\n    s:\n      paths: [~/p]\n      exclude:\n        - first\n        - "+written+"\n")
		got, err := load(file, nil, nil)
		if err != nil || len(got.Refused) > 0 {
			if quotes != "" {
				t.Fatalf("%s is refused: %v %v", written, err, got.Refused)
			}
			return
		}
		if want := []string{"first", typed}; got.Config.Site != typed || !reflect.DeepEqual(got.Config.Backup.Sets["s"].Exclude, want) {
			t.Fatalf("%s became %q and %q", written, got.Config.Site, got.Config.Backup.Sets["s"].Exclude)
		}
	})
}

// TestTextsAsTyped: what YAML would take for numbers, dates, marks or nothing is text
// where text is expected.
func TestTextsAsTyped(t *testing.T) {
	file := write(t, t.TempDir(), `site: 007
name: yes
donate: {battery: yes, load: 55.5}
slots: 010
store: {keep_free: 5e10}
retention: {floor: 30d}
backup:
  sets:
    Photos:
      paths: [~, ~/x]
      exclude_caches: yes
      exclude: [010, 1_000, 1.10, ~, 2024-01-01, null, yes]
      keep: {last: 3.0}
    other:
      paths: ~
      exclude:
        - !important
        - &cache
      exclude_if_present: |
        .nobackup
        .skip
`)
	got, err := load(file, nil, nil)
	if err != nil || len(got.Refused) > 0 {
		t.Fatal(err, got.Refused)
	}
	c := got.Config
	if c.Site != "007" || c.Name != "yes" || !c.Donate.Battery || c.Donate.Load != 55.5 || c.Slots != 10 || c.Store.KeepFree != 5e10 || c.Retention.Floor != 30*24*time.Hour {
		t.Errorf("got %+v", c)
	}
	want := map[string]settings.SetConfig{
		"photos": {Paths: []string{"~", "~/x"}, ExcludeCaches: true, Keep: settings.KeepConfig{Last: 3},
			Exclude: []string{"010", "1_000", "1.10", "~", "2024-01-01", "null", "yes"}},
		"other": {Paths: []string{"~"}, Exclude: []string{"!important", "&cache"}, ExcludeIfPresent: []string{".nobackup", ".skip"}},
	}
	if !reflect.DeepEqual(c.Backup.Sets, want) {
		t.Errorf("got  %+v\nwant %+v", c.Backup.Sets, want)
	}
}

// TestListsInOneText: days have commas between them; other entries do where none can
// have one itself.
func TestListsInOneText(t *testing.T) {
	for _, test := range []struct {
		text string
		want []string
	}{
		{"sat,sun 10:00-12:00", []string{"sat,sun 10:00-12:00"}},
		{"Sat, sun 10:00-12:00", []string{"Sat,sun 10:00-12:00"}},
		{"mon-fri 18:00-08:00,sat,sun", []string{"mon-fri 18:00-08:00", "sat,sun"}},
		{"mon-wed,fri 18:00-08:00, 12:00-13:00", []string{"mon-wed,fri 18:00-08:00", "12:00-13:00"}},
	} {
		inFile, err := load(write(t, t.TempDir(), "donate:\n  hours: "+test.text+"\n"), nil, nil)
		if err != nil || !reflect.DeepEqual(inFile.Config.Donate.Hours, test.want) {
			t.Errorf("%s in the file: %q, %v", test.text, inFile.Config.Donate.Hours, err)
		}
		inEnvironment, err := load(filepath.Join(t.TempDir(), "none"), nil, []string{"GOTONG_DONATE_HOURS=" + test.text, "GOTONG_ADVERTISE=a:1, b:2", "GOTONG_DONATE_ACCEPT=ada,bob"})
		if err != nil || !reflect.DeepEqual(inEnvironment.Config.Donate.Hours, test.want) {
			t.Errorf("%s in the environment: %q, %v", test.text, inEnvironment.Config.Donate.Hours, err)
		}
		if c := inEnvironment.Config; !reflect.DeepEqual([][]string{c.Advertise, c.Donate.Accept}, [][]string{{"a:1", "b:2"}, {"ada", "bob"}}) {
			t.Errorf("advertise %q, accept %q", c.Advertise, c.Donate.Accept)
		}
	}
}

// TestStartWithOldValues: what earlier versions took and is refused now does not keep a
// peer down.
func TestStartWithOldValues(t *testing.T) {
	defaults := settings.DefaultConfig()
	const set = "backup:\n  sets:\n    s:\n      paths: [~/p]\n"
	for _, test := range []struct {
		yaml, why string
		holds     func(c settings.Config) bool
	}{
		{"retention:\n  floor: 168\n", "line 2: retention.floor: 168 has no unit: write it as 168h", func(c settings.Config) bool { return c.Retention.Floor == defaults.Retention.Floor }},
		{"retention:\n  removed: 1.5\n", "line 2: retention.removed", func(c settings.Config) bool { return c.Retention.Removed == defaults.Retention.Removed }},
		{"repair:\n  grace: 500ms\n", "line 2: repair.grace: 500ms is less than 1s", func(c settings.Config) bool { return c.Repair.Grace == defaults.Repair.Grace }},
		{"drill: {every: 30}\n", "line 1: drill.every", func(c settings.Config) bool { return c.Drill.Every == defaults.Drill.Every }},
		{"audit: {interval: 6}\n", "line 1: audit.interval", func(c settings.Config) bool { return c.Audit.Interval == defaults.Audit.Interval }},
		{"store: {keep_free: 50}\n", "line 1: store.keep_free: 50 has no unit: write it as 50GB", func(c settings.Config) bool { return c.Store.KeepFree == defaults.Store.KeepFree }},
		{"donate: {cpu: 0.6}\n", "line 1: donate.cpu: 0.6 may be a part of 1 or of 100: write it as 60% or 0.6%", func(c settings.Config) bool { return c.Donate.CPU == defaults.Donate.CPU }},
		{"donate: {accept: null}\nbackup: {sets: {s: {paths: }}}\n", "line 2: backup.sets.s.paths: there is none", func(c settings.Config) bool { return len(c.Donate.Accept) == 1 && len(c.Backup.Sets) == 0 }},
		{"give: 1,5GB\n", "line 1: give: 1,5GB may be read in two ways", func(c settings.Config) bool { return c.Give == 15e9 }}, // friends' data stays
		{"store: {owners: [nas=500]}\n", "line 1: store.owners: 500 has no unit", func(c settings.Config) bool { return len(c.Store.Owners) == 1 }},
		{"network:\n  limits: [\"08:00-23:00 up 1,5MB\"]\n", "line 2: network.limits: 1,5mb may be read", func(c settings.Config) bool { return len(c.Network.Limits) == 1 }},
		{"site: ~\n", "line 1: site: YAML takes ~", func(c settings.Config) bool { return c.Site == "" }},
		{"network: {relay: false}\n", "line 1: network.relay", func(c settings.Config) bool { return c.Network.Relay == defaults.Network.Relay }},
		{set + "      exclude: '*.tmp,*.bak'\n", "line 5: backup.sets.s.exclude", func(c settings.Config) bool { return len(c.Backup.Sets["s"].Exclude) == 2 }},
		{set + "      exclude:\n        - #recycle\n        - b\n", "line 6: backup.sets.s.exclude: an entry is empty", func(c settings.Config) bool { return len(c.Backup.Sets["s"].Exclude) == 1 }},
		{set + "      exclude:\n        - a\n          b\n", "line 6: backup.sets.s.exclude: YAML joins", func(c settings.Config) bool { return c.Backup.Sets["s"].Exclude[0] == "a b" }},
		{set + "      exclude:\n        - !a b\n", "line 6: YAML takes !a", func(c settings.Config) bool { return c.Backup.Sets["s"].Exclude[0] == "b" }},
		{"backup:\n  sets:\n    s:\n      paths:\n        - ~/Disk #2\n", "line 5: backup.sets.s.paths: YAML takes what follows", func(c settings.Config) bool { return c.Backup.Sets["s"].Paths[0] == "~/Disk" }},
		{set + "      keep: {daily: 0x10, last: 1}\n", "line 5: backup.sets.s.keep.daily", func(c settings.Config) bool { return c.Backup.Sets["s"].Keep.IsZero() }},
		{"donate:\n  hours: [sat,sun 10:00-12:00]\n", "line 2: donate.hours: YAML cuts", func(c settings.Config) bool { return len(c.Donate.Hours) == 2 }},
	} {
		home := t.TempDir()
		write(t, home, test.yaml)
		if _, err := Load(home, nil); err == nil || !strings.Contains(err.Error(), test.why) {
			t.Errorf("%s: error %v does not say %q", test.yaml, err, test.why)
		}
		got, err := LoadToStart(home, nil)
		if err != nil || len(got.Refused) != 1 || !strings.Contains(got.Refused[0].Error(), test.why) || !test.holds(got.Config) {
			t.Errorf("%s: start gives %v, refused %v, config %+v", test.yaml, err, got.Refused, got.Config)
		}
	}
	home := t.TempDir()
	write(t, home, "give: lots\n") // which no version took
	if _, err := LoadToStart(home, nil); err == nil {
		t.Error("a peer starts with any value")
	}
}

// TestZeroIsOff: 0 needs no unit where it means off or never.
func TestZeroIsOff(t *testing.T) {
	got, err := load(write(t, t.TempDir(), "drill: {every: 0}\ndonate: {idle: 0, hold: 0s}\ntasks: {orphan_grace: 0}\nrepair: {rate: 0}\n"), nil, nil)
	if err != nil || len(got.Refused) > 0 || got.Config.Drill.Every != 0 || got.Config.Donate.Idle != 0 {
		t.Errorf("%v %v %+v", err, got.Refused, got.Config)
	}
}
