package home

import (
	"os"
	"path/filepath"
	"testing"
)

func TestMakePrivateKeepsOthersOut(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "above", "home")
	for range 2 {
		if err := MakePrivate(dir); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "file"), nil, 0o600); err != nil {
		t.Error(err)
	}
	if access, err := AccessOf(dir); err != nil || access.Read || access.Write {
		t.Errorf("%+v, %v", access, err)
	}
	top := filepath.VolumeName(dir) + string(filepath.Separator)
	if access, err := AccessOf(top); err != nil || !access.Read || access.Mend == "" {
		t.Errorf("%s: %+v, %v", top, access, err)
	}
}
