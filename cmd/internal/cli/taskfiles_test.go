package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
)

// TestEveryOutputIsKeptInside: whatever items and guests call them, no file is lost and
// none leaves the directory.
func TestEveryOutputIsKeptInside(t *testing.T) {
	items := []string{"a", "A", "a.", "nul"}
	names := []string{"x", "X", "x.", "x ", "x:stream", "CON", "aux/f", "d", "D/f", "why?", `..\..\up`, "../../up", `C:\f`, ".. /f"}
	above := t.TempDir()
	dir := filepath.Join(above, "to")
	var notes strings.Builder
	o, err := openOutputDir(dir, true, &notes)
	if err != nil {
		t.Fatal(err)
	}
	defer o.close()
	for i, item := range items {
		o.reserveDir(runItem{seq: uint64(i + 1), values: []string{item}})
		o.beginTask(&controlv1.RunTask{Index: uint64(i), Item: []byte(item)})
		for _, name := range names {
			if err := o.writeOutput(&controlv1.RunOutput{Path: name, First: true, Last: true}); err != nil {
				t.Errorf("%q of %q: %v", name, item, err)
			}
		}
	}
	files := 0
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files++
		}
		return err
	})
	if err != nil || files != len(items)*len(names) {
		t.Errorf("%d of %d files: %v", files, len(items)*len(names), err)
	}
	if list, _ := os.ReadDir(above); len(list) != 1 {
		t.Errorf("outside: %v", list)
	}
	if (notes.Len() > 0) != filename.Local.AnyCase {
		t.Errorf("notes: %q", &notes)
	}
}
