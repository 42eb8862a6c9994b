package config

import (
	"os"
	"path/filepath"
	"testing"
)

func TestUsualHomeYieldsToAnExistingOne(t *testing.T) {
	for system, want := range map[string]string{"linux": ".local/state/gotong", "darwin": "Library/Application Support/gotong", "windows": "local/gotong"} {
		user := t.TempDir()
		local, old := filepath.Join(user, "local"), filepath.Join(user, ".local", "state", "gotong")
		if got := usualHome(system, user, local); got != filepath.Join(user, want) {
			t.Errorf("%s: %s", system, got)
		}
		if err := os.MkdirAll(old, 0o700); err != nil {
			t.Fatal(err)
		}
		if got := usualHome(system, user, local); got != old {
			t.Errorf("%s, with a home in the old place: %s", system, got)
		}
	}
}
