package donor

import (
	"bytes"
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"gotong/grid/self"
	"gotong/grid/settings"
	"gotong/tasks/rules"
	"gotong/tasks/taskrpc"
	"gotong/tasks/worker"
)

// testDonor is a donor whose machine is made up. The clock is the bubble's.
type testDonor struct {
	*watcher
	mu    sync.Mutex
	facts rules.Facts
	log   bytes.Buffer
}

func (d *testDonor) set(change func(*rules.Facts)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(&d.facts)
}

func newTestDonor(t *testing.T, change func(*settings.Config)) *testDonor {
	t.Helper()
	cfg := settings.DefaultConfig()
	cfg.Slots = 2
	if change != nil {
		change(&cfg)
	}
	d := &testDonor{facts: rules.Facts{Input: rules.Input{Known: true, Idle: time.Hour}, Memory: rules.Memory{Known: true, Total: 10e9, Available: 8e9}}}
	dir := t.TempDir()
	logger := slog.New(slog.NewTextHandler(&d.log, nil))
	w, err := worker.New(worker.Config{Dir: filepath.Join(dir, "worker"), Slots: cfg.Slots})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.Close() })
	pauses, err := openPauses(filepath.Join(dir, "pause"), logger)
	if err != nil {
		t.Fatal(err)
	}
	donor := &Donor{self: &self.Self{Config: settings.NewLive(cfg)}, logger: logger, worker: w}
	donor.service = taskrpc.NewService(taskrpc.Config{Runner: runner{donor: donor, worker: w}})
	d.watcher = &watcher{donor: donor, rules: cfg.DonorRules(), hold: cfg.Donate.Hold, pauses: pauses, sensors: factSensors(func(time.Time) rules.Facts {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.facts
	})}
	donor.watcher = d.watcher
	d.rules.Cores = 4
	d.applyRules()
	return d
}

func (d *testDonor) want(t *testing.T, what string, slots int, why string) {
	t.Helper()
	synctest.Wait()
	if n, got := d.allowedSlots(); n != slots || !strings.Contains(got, why) || (why == "") != (got == "") {
		t.Errorf("%s: %d slots because of %q, want %d because of %q", what, n, got, slots, why)
	}
	if got := d.donor.worker.Status().Allowed; got != slots {
		t.Errorf("%s: the worker may use %d slots, want %d", what, got, slots)
	}
}

// TestDonorFollowsTheMachine: whatever happens is decided upon within a look.
func TestDonorFollowsTheMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTestDonor(t, nil)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- d.run(ctx) }()
		d.want(t, "at the start", 2, "")
		d.set(func(f *rules.Facts) { f.Input.Idle = 0 })
		time.Sleep(lookEvery)
		d.want(t, "the user is back", 0, "its user was there")
		since := d.latest.Load().since
		time.Sleep(10 * lookEvery)
		if !d.latest.Load().since.Equal(since) {
			t.Error("the same decision counts as a new one")
		}
		d.set(func(f *rules.Facts) { f.Input.Idle = 5 * time.Minute })
		time.Sleep(lookEvery)
		d.want(t, "the user has gone", 2, "")
		d.set(func(f *rules.Facts) {
			f.Load = rules.Load{Known: true, Cores: 2.4}
			f.Power = rules.Power{Known: true, Battery: true}
		})
		time.Sleep(lookEvery)
		d.want(t, "on battery", 0, "battery")
		d.set(func(f *rules.Facts) { f.Power.Battery = false })
		time.Sleep(lookEvery)
		d.want(t, "on the mains", 2, "")
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if n := strings.Count(d.log.String(), "slots by the donor's rules"); n != 5 {
			t.Errorf("%d changes were logged, want 5:\n%s", n, d.log.String())
		}
	})
}

// TestDonorRestsAfterMemory: after guests were killed for memory, none begins for a
// while, though there is memory again.
func TestDonorRestsAfterMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTestDonor(t, nil)
		d.set(func(f *rules.Facts) { f.Memory.Guests = 9e9 })
		d.applyRules()
		d.want(t, "guests are large", 0, "more than 75%")
		d.set(func(f *rules.Facts) { f.Memory.Guests = 0 })
		d.applyRules()
		d.want(t, "they are gone", 0, "short of memory")
		time.Sleep(memoryRest)
		d.applyRules()
		d.want(t, "later", 2, "")
	})
}

// TestPauseOverTime: a pause ends by itself, or by Resume, and is durable.
func TestPauseOverTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTestDonor(t, nil)
		p := d.donor
		if _, err := p.Pause(-time.Second, "", false); err == nil {
			t.Error("a negative pause is one")
		}
		until, err := p.Pause(2*time.Hour, "ann\x1b[31m", false)
		if err != nil || !until.Equal(time.Now().Add(2*time.Hour)) {
			t.Fatal(until, err)
		}
		d.want(t, "paused", 0, "paused by its donor until")
		again, err := openPauses(d.pauses.file, p.logger)
		if err != nil || again.activeAt(time.Now()) == nil || !again.now.Until.Equal(until) {
			t.Errorf("%+v, %v from the disk", again, err)
		}
		time.Sleep(2 * time.Hour)
		d.applyRules()
		d.want(t, "two hours later", 2, "")
		if p.HoldsTraffic() {
			t.Error("a pause of tasks holds traffic")
		}
		if _, err := p.Pause(0, "ann", true); err != nil {
			t.Fatal(err)
		}
		if again, err := openPauses(d.pauses.file, p.logger); err != nil || !again.activeAt(time.Now()).All || !p.HoldsTraffic() {
			t.Errorf("a pause of everything holds no traffic, or not after a restart: %v", err)
		}
		time.Sleep(1000 * time.Hour)
		d.applyRules()
		d.want(t, "paused for good", 0, "paused by ann until gotong resume")
		if was, err := p.Resume(); !was || err != nil || p.HoldsTraffic() {
			t.Error(was, err)
		}
		d.want(t, "resumed", 2, "")
		if was, err := p.Resume(); was || err != nil {
			t.Error(was, err)
		}
	})
}

func FuzzParsePause(f *testing.F) {
	f.Add([]byte(`{"version":1,"since":"2026-11-22T08:00:00Z","by":"ann"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := parsePause(data)
		if err == nil && settings.CheckLabel(p.By) != nil {
			t.Errorf("%q is shown", p.By)
		}
		_, _ = parseAccounts(data)
	})
}
