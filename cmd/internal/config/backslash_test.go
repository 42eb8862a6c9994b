package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPathsWithBackslashes(t *testing.T) {
	dir := t.TempDir()
	load := func(field string) (Result, error) {
		if err := os.WriteFile(filepath.Join(dir, FileName), []byte("backup:\n  sets:\n    a:\n      "+field+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return Load(dir, nil)
	}
	const exclude = "paths: [~/a]\n      exclude: "
	for _, typed := range []string{`"C:\Users\Me"`, `"D:\photos"`, `"C:\temp\new"`, `["~\Pictures"]`, `"C:\\a\b"`} {
		for _, field := range []string{exclude, "paths: "} {
			if _, err := load(field + typed); err == nil || !strings.Contains(err.Error(), "single quotes") {
				t.Errorf("%s%s: %v", field, typed, err)
			}
		}
	}
	for _, typed := range []string{`C:\temp\new`, `[C:\temp\new]`, `'C:\temp\new'`, `"C:\\temp\\new"`} {
		if got, err := load(exclude + typed); err != nil || got.Config.Backup.Sets["a"].Exclude[0] != `C:\temp\new` {
			t.Errorf("%s: %v, %v", typed, got.Config.Backup.Sets, err)
		}
	}
	if _, err := load("paths: " + filepath.Join("~", "Pictures")); err != nil {
		t.Error(err)
	}
}
