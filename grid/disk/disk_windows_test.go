package disk

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/windows"
)

func TestRenameWaitsForAReader(t *testing.T) {
	dir := t.TempDir()
	from, to := filepath.Join(dir, "new"), filepath.Join(dir, "old")
	if err := os.WriteFile(from, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := os.Create(to)
	if err != nil {
		t.Fatal(err)
	}
	err = retryWhileOpen(func() error {
		defer reader.Close()
		return os.Rename(from, to)
	})
	if err != nil {
		t.Error(err)
	}
}

func TestBadSectorIsDamageAndOpenFileIsNot(t *testing.T) {
	if IsSystem(windows.ERROR_CRC) || !IsSystem(windows.ERROR_SHARING_VIOLATION) {
		t.Error("they are not told apart")
	}
}

func TestExpandHomeWithEitherSlash(t *testing.T) {
	t.Setenv("USERPROFILE", `C:\Users\Me`)
	for path, want := range map[string]string{`~\a\b`: `C:\Users\Me\a\b`, "~/a/b": `C:\Users\Me\a\b`, `~a\b`: `~a\b`} {
		if got, err := ExpandHome(path); got != want || err != nil {
			t.Errorf("%s: %s, %v", path, got, err)
		}
	}
}
