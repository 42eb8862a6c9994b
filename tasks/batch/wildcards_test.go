package batch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestExpandWildcards(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"a.csv": {}, "b.CSV": {}, "c.txt": {}, "old[1]/d.csv": {}}); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	for line, want := range map[string]string{
		"*.csv ::: *.csv x":                    "*.csv ::: a.csv b.CSV x",
		":::: ?.txt :::+ */*.csv":              ":::: c.txt :::+ old[1]/d.csv",
		"::: 2*3 why? [ab].csv":                "::: 2*3 why? [ab].csv",
		"::: " + filepath.Join("old[1]", "D*"): "::: old[1]/d.csv",
	} {
		if got := strings.Join(ExpandSources(strings.Fields(line)), " "); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
	got := ExpandSources([]string{":::", filepath.Join(dir, "*.txt")})
	if !slices.Equal(got, []string{":::", filepath.ToSlash(dir) + "/c.txt"}) {
		t.Error(got)
	}
}
