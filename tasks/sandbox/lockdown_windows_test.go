package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"gotong/tasks"
)

// TestReportedLayersStand: a layer that is called active refuses its attempts, and they
// get through when it is left out.
func TestReportedLayersStand(t *testing.T) {
	l, home := openLauncher(t), t.TempDir()
	layers, err := l.ReportLayers(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	active := map[string]bool{}
	for _, layer := range layers {
		active[layer.Name] = layer.Active
		t.Logf("%+v", layer)
	}
	if !active[LayerJob] || !active[LayerIdle] || !active[LayerToken] {
		t.Error("a layer is missing that every Windows has")
	}
	targets := Targets{Process: os.Getpid(), Dir: home, Key: filepath.Join(home, "key")}
	if err := os.WriteFile(targets.Key, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, targets.Without = range [][]string{nil, Removable} {
		_, attempts, err := l.Probe(t.Context(), t.TempDir(), targets)
		if err != nil || len(attempts) == 0 {
			t.Fatalf("%d attempts: %v", len(attempts), err)
		}
		for _, a := range attempts {
			left := slices.Contains(targets.Without, a.Layer)
			if left && a.Refused || !left && active[a.Layer] && !a.Refused {
				t.Errorf("without %q: %+v", targets.Without, a)
			}
		}
	}
}

// TestChildEndsWithItsJob: the system closes the job when the peer dies. A held child
// would not notice the end of its pipe.
func TestChildEndsWithItsJob(t *testing.T) {
	c := start(t, "probe", nil)
	c.Hold()
	c.mu.Lock()
	c.leaveGroup()
	c.mu.Unlock()
	<-c.Ended()
}

func TestKilledChildLosesItsTask(t *testing.T) {
	c := start(t, "probe", nil)
	out := make(chan Outcome, 1)
	if _, err := c.Submit(Request{Args: []string{"spin"}}, func(o Outcome) { out <- o }); err != nil {
		t.Fatal(err)
	}
	c.cmd.Process.Kill()
	if o := <-out; o.State != tasks.StateLost {
		t.Errorf("%+v", o)
	}
}
