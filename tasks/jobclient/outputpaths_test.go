package jobclient

import (
	"testing"

	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
)

func TestOutputPaths(t *testing.T) {
	windows, linux := NewOutputPaths(filename.Windows), NewOutputPaths(filename.Rules{})
	for _, c := range [][2]string{
		{"a.txt", "a.txt"}, {"a~2.txt", "a~2.txt"}, {"A.txt", "A~3.txt"}, {"a.txt", "a.txt"},
		{"d", "d"}, {"D/x", "D~2/x"}, {"D/y", "D~2/y"},
		{"con.txt", "con\uf000.txt"}, {"why?/end.", "why\uf03f/end\uf02e"},
	} {
		if got := windows.Fit(c[0]); got != c[1] {
			t.Errorf("%q is %q on Windows, want %q", c[0], got, c[1])
		}
		if got := linux.Fit(c[0]); got != c[0] {
			t.Errorf("%q is %q on Linux", c[0], got)
		}
	}
}

func TestDirectoriesOfItemsOnWindows(t *testing.T) {
	names := Names{Rules: filename.Windows}
	for i, c := range [][2]string{{"a", "a"}, {"A", "A~1"}, {"nul", "nul\uf000"}} {
		if got := names.DirOf(&controlv1.JobTask{Index: uint64(i), Item: [][]byte{[]byte(c[0])}}); got != c[1] {
			t.Errorf("%q has %q, want %q", c[0], got, c[1])
		}
	}
}
