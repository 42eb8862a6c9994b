package main

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// TestArchives packs a small file in place of the program; TestPackages compares programs.
func TestArchives(t *testing.T) {
	made := time.Date(2024, 5, 6, 7, 8, 10, 0, time.UTC)
	pack := func(system, name string, mode os.FileMode) []byte {
		b := builder{top: "../../..", to: t.TempDir(), scratch: t.TempDir(), made: made}
		program := filepath.Join(b.to, "built-"+name)
		if err := os.WriteFile(program, []byte("program"), mode); err != nil {
			t.Fatal(err)
		}
		if err := b.buildArchive(t.Context(), system, "amd64", program); err != nil {
			t.Fatal(err)
		}
		data, err := os.ReadFile(filepath.Join(b.to, b.names[0]))
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	for system, name := range map[string]string{"windows": "gotong.exe", "darwin": "gotong"} {
		data := pack(system, name, 0o600)
		if !bytes.Equal(data, pack(system, name, 0o700)) {
			t.Errorf("%s: two archives differ", system)
		}
		archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
		if err != nil {
			t.Fatal(err)
		}
		for file, mode := range map[string]fs.FileMode{name: 0o755, "docs/install.md": 0o644} {
			if info, err := fs.Stat(archive, file); err != nil || info.Mode() != mode || !info.ModTime().Equal(made) {
				t.Errorf("%s: %s: %v, %v", system, file, info, err)
			}
		}
		licences, err := fs.ReadFile(archive, "LICENSES.txt")
		if err != nil || bytes.Contains(licences, []byte("go-winio")) != (system == "windows") {
			t.Errorf("%s: the licences are not those of this system: %v", system, err)
		}
	}
}
