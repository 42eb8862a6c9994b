package main

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"gotong/grid/localgrid"
	"gotong/tasks/guests"
)

// TestWineInOneGridWithLinux: two Linux peers and two Windows peers back up and run a batch.
// Then one of each kind dies, and its owner gets everything back on the other system.
func TestWineInOneGridWithLinux(t *testing.T) {
	program := os.Getenv("WINDOWS_PROGRAM")
	if program == "" {
		t.Skip("WINDOWS_PROGRAM names no gotong.exe")
	}
	ctx, config := testContext(t), gridConfig(t, nil, "--redundancy", "1+2")
	config.Place = func(name string) ([]string, string) {
		if strings.HasPrefix(name, "windows") { // in the place of this program, which follows
			return []string{"sh", "-c", `shift; exec ../../.ci/wine "$0" "$@"`, program}, "127.0.0.1:0"
		}
		return nil, "127.0.0.1:0"
	}
	g := localgrid.New(config)
	t.Cleanup(func() { must(t, g.Close()) })
	first, err := g.Found(ctx, "linux-1")
	must(t, err)
	for _, name := range []string{"windows-1", "linux-2", "windows-2"} {
		_, err := g.Join(ctx, first, name)
		must(t, err)
	}
	onWindows := func(path string) string { return "z:" + strings.ReplaceAll(path, "/", `\`) }

	sources := map[string]string{}
	var results []string
	for i, p := range g.Peers() {
		must(t, g.WaitAlive(ctx, p, 4))
		source := shortTempDir(t)
		sources[p.Name] = source
		writeTree(t, source, uint64(i), 10, 200_000)
		if strings.HasPrefix(p.Name, "windows") {
			source = strings.ToUpper(onWindows(source))
		} else {
			for _, name := range []string{"12:30?", "README", "readme", "aux.c", "caf\xe9"} {
				must(t, os.WriteFile(filepath.Join(source, name), []byte(name), 0o600))
			}
		}
		backupWhole(ctx, t, p, source)
		// Three of four that agree are of both systems.
		lines, err := run(ctx, t, p, "--verify", "quorum=3/4", guest(t, guests.Facts), ":::", "a", "b")
		must(t, err)
		printed := ""
		for _, line := range lines {
			printed += line.Stdout
		}
		results = append(results, printed)
	}
	if len(slices.Compact(results)) != 1 || results[0] == "" {
		t.Errorf("the batches gave %q", results)
	}

	linux, windows := g.Peers()[2], g.Peers()[3]
	must(t, errors.Join(linux.Kill(), windows.Kill()))
	move := func(lost *localgrid.Peer, name, path string) (*localgrid.Peer, string) {
		t.Helper()
		phrase, target := filepath.Join(shortTempDir(t), "phrase"), shortTempDir(t)
		must(t, os.WriteFile(phrase, []byte(lost.Phrase), 0o600))
		p, err := g.Recover(ctx, first, name, phrase)
		must(t, err)
		must(t, p.JSON(ctx, nil, "restore", path, "--to", target, "--verify"))
		return p, target
	}
	_, back := move(windows, "linux-3", onWindows(sources[windows.Name]))
	sameTree(t, sources[windows.Name], back)

	// The names that Windows cannot hold are as before when the files return to Linux.
	moved, back := move(linux, "windows-3", sources[linux.Name])
	if _, ok := tree(t, back)["12\uf03a30\uf03f"]; !ok {
		t.Errorf("on Windows: %+q", slices.Collect(maps.Keys(tree(t, back))))
	}
	backup(ctx, t, moved, onWindows(back))
	must(t, moved.Kill())
	_, back = move(linux, "linux-4", onWindows(back))
	sameTree(t, sources[linux.Name], back)
}
