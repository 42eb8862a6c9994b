package service

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/windows/registry"
)

// keysVariable gives the processes of a test their place in the registry.
const keysVariable = "TEST_LOGIN_KEYS"

// TestMain lets this program be the supervisor, and a peer that runs until it is stopped.
func TestMain(m *testing.M) {
	switch loginKeys = os.Getenv(keysVariable); {
	case loginKeys == "":
		m.Run()
	case os.Args[1] == SupervisorCommand:
		os.Exit(SupervisorMain(os.Args[2:]))
	default:
		<-UntilStopped(context.Background()).Done()
		fmt.Printf("peer of %s stopped, service %t, name %q\n", os.Args[2], StartedThis(), os.Getenv("GOTONG_NAME"))
	}
}

func TestSupervisorFromInstallToUninstall(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	keys := `Software\gotong-test-` + rand.Text()
	t.Setenv(keysVariable, keys)
	t.Setenv("LOCALAPPDATA", filepath.Join(t.TempDir(), "Zoë & me"))
	t.Setenv("GOTONG_NAME", "of the terminal")
	key, _, err := registry.CreateKey(registry.CURRENT_USER, keys+runKey, registry.QUERY_VALUE)
	must(err)
	defer registry.DeleteKey(registry.CURRENT_USER, keys)
	defer registry.DeleteKey(registry.CURRENT_USER, keys+runKey)
	defer key.Close()
	unit, err := UnitOf("windows", true)
	must(err)
	s := supervisor(filepath.Dir(unit.Path))
	defer s.stop()
	run := func(commands [][]string, wantRunning bool) {
		t.Helper()
		for _, c := range commands {
			if said, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", c, err, said)
			}
		}
		if _, running := unit.State(t.Context()); running != wantRunning {
			t.Fatalf("running after %s: %t", commands, running)
		}
	}

	const home = `D:\my 100% home`
	text, _, err := unit.Text("", home)
	must(err)
	must(os.MkdirAll(string(s), 0o700))
	must(os.WriteFile(unit.Path, []byte(text), 0o600))
	must(os.WriteFile(s.path(programName), []byte("an older version"), 0o600))
	run(unit.Start, true)
	run(unit.Again, true)
	must(s.stop())
	log, err := os.ReadFile(unit.Log)
	if err != nil || !strings.Contains(string(log), "peer of "+home+` stopped, service true, name ""`) {
		t.Errorf("log: %v\n%s", err, log)
	}

	line, _, err := key.GetStringValue(loginValue)
	must(err)
	login := exec.Command(s.path(programName))
	login.SysProcAttr = &syscall.SysProcAttr{CmdLine: line}
	must(login.Run())
	run(nil, true)

	run(unit.Stop, false)
	if _, _, err := key.GetStringValue(loginValue); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the entry for the login: %v", err)
	}
	if text, err := unit.Installed(); text != "" || err != nil {
		t.Errorf("still installed: %v", err)
	}
}
