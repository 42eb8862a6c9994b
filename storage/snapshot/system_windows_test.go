package snapshot

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/windows"

	vaultv1 "gotong/proto/vault/v1"
	"gotong/storage/filename"
	"gotong/storage/vault"
)

// TestPathsAsTypedOnWindows: all spellings are one backup, and find the same in it.
func TestPathsAsTypedOnWindows(t *testing.T) {
	v, _ := newVault(t)
	src := filepath.Join(t.TempDir(), "Jörg [1]")
	long := filepath.Join(src, strings.Repeat(strings.Repeat("Long", 20)+`\`, 4), "File")
	for _, file := range []string{long, src + `\Cache\a`, src + `\Müll\Sub\b.tmp`} {
		write(t, file, []byte("right"))
	}
	for _, typed := range []string{src + `\`, strings.ToUpper(src), strings.ToLower(filepath.ToSlash(src)), `\\?\` + src} {
		s := backUpWith(t, v, BackupOptions{Paths: []string{typed}, Exclude: []string{strings.TrimSuffix(typed, `\`) + `\cache`, `MÜLL\sub\*.TMP`}})
		if s.Files != 1 || len(s.Unused) > 0 || !slices.Equal(s.Snapshot.Paths, []string{src}) {
			t.Errorf("%s: %+v", typed, s)
		}
		for _, at := range []string{"", typed, strings.ToUpper(long)} {
			write(t, long, []byte("wrong"))
			if _, did := restoreInto(t, v, InPlace, RestoreOptions{Path: at, Verify: true}); did[long] != ActionReplaced || readText(t, long) != "right" {
				t.Errorf("restore of %q: %v", at, did)
			}
		}
	}
}

// TestSnapshotWithoutDrivesInPlace: earlier versions left the drive out of the tree.
func TestSnapshotWithoutDrivesInPlace(t *testing.T) {
	v, _ := newVault(t)
	src := t.TempDir()
	_, file := filename.CutVolume(src + `\f`)
	commitTree(t, v, vault.Snapshot{Paths: []string{src}, WithoutDrives: true}, vaultv1.Node_UNIX, file)
	restoreInto(t, v, InPlace, RestoreOptions{Verify: true})
	if got := readText(t, src+`\f`); got != file {
		t.Errorf("restored %q", got)
	}
}

func TestAttributesComeBack(t *testing.T) {
	v, _ := newVault(t)
	src := filepath.Join(t.TempDir(), "src")
	want := map[string]uint32{`\dir\hidden`: windows.FILE_ATTRIBUTE_HIDDEN | windows.FILE_ATTRIBUTE_SYSTEM, `\dir`: windows.FILE_ATTRIBUTE_HIDDEN, `\fixed`: windows.FILE_ATTRIBUTE_READONLY}
	write(t, src+`\dir\hidden`, nil)
	write(t, src+`\fixed`, nil)
	for name, attributes := range want {
		must(t, windows.SetFileAttributes(windows.StringToUTF16Ptr(src+name), attributes))
	}
	if got, _ := windows.GetFileAttributes(windows.StringToUTF16Ptr(src + `\dir`)); got&windows.FILE_ATTRIBUTE_HIDDEN == 0 {
		t.Skip("this drive keeps no attributes")
	}
	backUp(t, v, src)
	target := restoreAll(t, v, src)
	restoreInto(t, v, target, RestoreOptions{Path: src, Compare: CompareNothing}) // over the read-only file
	for name, attributes := range want {
		if got, err := windows.GetFileAttributes(windows.StringToUTF16Ptr(target + name)); got&keptAttributes != attributes {
			t.Errorf("%s has %#x: %v", name, got, err)
		}
	}
	compare(t, src, target)
}

// TestOpenMailbox: a file that its program shares is read; a locked one is named, and stays
// in the snapshots as it was last read.
func TestOpenMailbox(t *testing.T) {
	v, _ := newVault(t)
	src := filepath.Join(t.TempDir(), "src")
	write(t, src+`\mail`, []byte("monday"))
	waitUntilSettled(t, src)
	open := func(share uint32) windows.Handle {
		h, err := windows.CreateFile(windows.StringToUTF16Ptr(src+`\mail`), windows.GENERIC_WRITE|windows.DELETE, share, nil, windows.OPEN_EXISTING, 0, 0)
		must(t, err)
		return h
	}
	h := open(windows.FILE_SHARE_READ)
	backUp(t, v, src)
	must(t, windows.CloseHandle(h))
	write(t, src+`\mail`, []byte("tuesday"))
	h = open(0)
	var why error
	backUpWith(t, v, BackupOptions{Paths: []string{src}, Skipped: func(_ string, err error) { why = err }})
	if got := readText(t, restoreAll(t, v, src)+`\mail`); !errors.Is(why, errLocked) || got != "monday" {
		t.Errorf("the snapshot has %q: %v", got, why)
	}
	if s, _ := restoreInto(t, v, InPlace, RestoreOptions{Path: src, Skipped: func(_ string, err error) { why = err }}); s.Skipped != 1 || !errors.Is(why, errLocked) {
		t.Errorf("restore over it: %v", why)
	}
	must(t, windows.CloseHandle(h))
	backUp(t, v, src)
	if got := readText(t, restoreAll(t, v, src)+`\mail`); got != "tuesday" {
		t.Errorf("after it was closed: %q", got)
	}
}

func TestKindsOfReparsePoints(t *testing.T) {
	const cloud, dir = 0x9000601a, windows.FILE_ATTRIBUTE_DIRECTORY
	for _, c := range []struct {
		attributes, tag uint32
		kind            vaultv1.Node_Type
		remote          bool
	}{
		{dir, windows.IO_REPARSE_TAG_MOUNT_POINT, vaultv1.Node_SYMLINK, false},
		{0, windows.IO_REPARSE_TAG_SYMLINK, vaultv1.Node_SYMLINK, false},
		{dir, cloud, vaultv1.Node_DIRECTORY, false},
		{0, cloud, vaultv1.Node_FILE, false},
		{windows.FILE_ATTRIBUTE_RECALL_ON_DATA_ACCESS, cloud, vaultv1.Node_FILE, true},
		{0, tagSocket, vaultv1.Node_UNKNOWN, false},
	} {
		if m := metaOf(&windows.ByHandleFileInformation{FileAttributes: c.attributes}, c.tag); m.kind != c.kind || m.remote != c.remote {
			t.Errorf("%+v: %+v", c, m)
		}
	}
}

func TestJunctionComesBack(t *testing.T) {
	v, _ := newVault(t)
	src, elsewhere := t.TempDir(), t.TempDir()
	write(t, elsewhere+`\f`, []byte("f"))
	_ = exec.Command("cmd", "/c", "mklink", "/j", src+`\junction`, elsewhere).Run()
	if _, err := os.Readlink(src + `\junction`); err != nil {
		t.Skip("this system makes no junctions")
	}
	if s := backUp(t, v, src); s.Files != 0 || readText(t, restoreAll(t, v, src)+`\junction\f`) != "f" {
		t.Errorf("%+v", s)
	}
	if s := backUp(t, v, src+`\junction\f`); s.Files != 1 {
		t.Errorf("through the junction: %+v", s)
	}
}

func TestStreamsComeBack(t *testing.T) {
	v, _ := newVault(t)
	src := t.TempDir()
	write(t, src+`\f`, []byte("f"))
	if os.WriteFile(src+`\f:Zone.Identifier`, []byte("zone"), 0o644) != nil || len(describe(t, src)) != 1 {
		t.Skip("this drive has no streams")
	}
	write(t, src+`\f:large`, make([]byte, maxStreamBytes+1))
	if s := backUp(t, v, src); s.Warned != 1 || readText(t, restoreAll(t, v, src)+`\f:Zone.Identifier`) != "zone" {
		t.Errorf("%+v", s)
	}
}

func TestListOfStreams(t *testing.T) {
	var list []byte
	for _, name := range []string{"::$DATA", ":b:$DATA", ":a:$DATA"} {
		entry := make([]byte, 64)
		entry[0], entry[4] = 64, byte(2*len(name))
		for i := range name {
			entry[streamHead+2*i] = name[i]
		}
		list = append(list, entry...)
	}
	for end := range list {
		if got := parseStreamNames(list[:end]); len(got) > 2 || end == len(list)-1 && !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("of %d bytes: %q", end, got)
		}
	}
}
