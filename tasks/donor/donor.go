package donor

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"gotong/grid/disk"
	"gotong/grid/home"
	"gotong/grid/peernet"
	"gotong/grid/self"
	"gotong/grid/settings"
	"gotong/storage"
	"gotong/tasks"
	"gotong/tasks/contents"
	"gotong/tasks/rules"
	"gotong/tasks/taskrpc"
	"gotong/tasks/worker"
)

// taskDrain is how long running tasks of others may go on when the peer stops;
// they run again elsewhere.
const taskDrain = time.Second

// Config is what a Donor needs.
type Config struct {
	Self     *self.Self
	Home     home.Home
	Contents *contents.Contents // of jobs, on the grid
	// Executable is the program whose hidden command runs guests.
	Executable string
	// Runner wraps the worker, so that tests can falsify results. Nil means no wrapper.
	Runner func(taskrpc.Runner) taskrpc.Runner
	// Facts replaces the sensors of the machine. Nil means sensors.
	Facts  func(now time.Time) rules.Facts
	Logger *slog.Logger
}

// Donor runs tasks on this machine, when and for whom its donor allows.
type Donor struct {
	self     *self.Self
	logger   *slog.Logger
	worker   *worker.Worker
	watcher  *watcher
	accounts *accounts
	runner   runner
	service  *taskrpc.Service
}

// Open opens the worker. The caller closes the Donor.
func Open(c Config) (*Donor, error) {
	d, given := &Donor{self: c.Self, logger: c.Logger}, c.Self.Settings()
	var err error
	if d.accounts, err = openAccounts(c.Home.State().Path(home.Work)); disk.MustStay(err) {
		return nil, err
	} else if err != nil {
		c.Logger.Warn("the accounts of work cannot be read and start empty", "err", err)
	}
	limits := taskLimits(given)
	d.worker, err = worker.New(worker.Config{
		Executable: c.Executable, Dir: filepath.Join(c.Home.State().Path(home.Tasks), "worker"), Slots: max(given.Slots, 1),
		Limits: limits, StoreBytes: int64(given.Tasks.CacheBytes), CodeBytes: int64(given.Tasks.CompileCache), Cgroup: given.Tasks.WorkerCgroup(),
		Native: given.Donate.RunsNative(), Logger: c.Logger,
	})
	if err != nil {
		return nil, err
	}
	d.runner = runner{d, d.worker, limits, newJobContents(d.worker, c.Contents, c.Logger)}
	var serves taskrpc.Runner = d.runner
	if c.Runner != nil {
		serves = c.Runner(serves)
	}
	d.service = taskrpc.NewService(taskrpc.Config{
		Runner: serves, Key: c.Self.Key.Private(), Caller: peernet.Caller,
		Authorize: func(g storage.SignedJobGrant) error { return c.Self.AuthorizeOwner(g.Owner, g.Allows) },
		Weight:    d.weightOf, Grace: given.Tasks.OrphanGrace, Logger: c.Logger,
	})
	if d.watcher, err = newWatcher(d, c); err != nil {
		d.worker.Close()
		return nil, err
	}
	d.watcher.applyRules()
	return d, nil
}

// Close closes the sensors of the machine, and the worker, which never ran if there are no
// slots.
func (d *Donor) Close() error {
	d.watcher.sensors.Close()
	return d.worker.Close()
}

// Service returns what other peers may call.
func (d *Donor) Service() *taskrpc.Service { return d.service }

// BusySlots returns how many slots run or hold a task.
func (d *Donor) BusySlots() int { return d.worker.Status().Busy }

// KeepRules looks at the machine and applies the donor's rules until ctx ends.
func (d *Donor) KeepRules(ctx context.Context) error { return d.watcher.run(ctx) }

// KeepAccounts stores the accounts of work from time to time until ctx ends.
func (d *Donor) KeepAccounts(ctx context.Context) error {
	return disk.SaveRegularly(ctx, accountEvery, d.accounts.save)
}

// ReplaceRules replaces the donor's rules by those that are configured now.
func (d *Donor) ReplaceRules() {
	given := d.self.Settings()
	d.watcher.replaceRules(given.DonorRules(), given.Donate.Hold)
}

// taskLimits returns the highest limits that the donor allows for a task.
func taskLimits(given *settings.Config) tasks.Limits {
	limits := tasks.CeilingLimits()
	limits.MemoryBytes = min(limits.MemoryBytes, int64(given.Tasks.MaxMemory))
	limits.Wall = min(limits.Wall, given.Tasks.MaxTimeout)
	return limits
}

// Run runs the worker until ctx ends, and then returns unfinished tasks to those who
// gave them.
func (d *Donor) Run(ctx context.Context) error {
	if d.self.Settings().Slots == 0 { // no sandbox is ever started then
		<-ctx.Done()
		return nil
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() { ended <- d.worker.Run(running) }()
	select {
	case err := <-ended:
		stop()
		return err
	case <-ctx.Done():
	}
	drain, cancel := context.WithTimeout(running, taskDrain)
	d.service.Drain(drain, "this peer is stopping")
	cancel()
	stop()
	return <-ended
}

// Opened returns a channel that is closed when it is known whether tasks can run here.
func (d *Donor) Opened() <-chan struct{} {
	if d.self.Settings().Slots == 0 {
		known := make(chan struct{})
		close(known)
		return known
	}
	return d.worker.Opened()
}

// SlotsFree returns how many tasks could begin now.
func (d *Donor) SlotsFree() int {
	slots, _ := d.runner.Slots()
	return max(0, slots-d.service.BusySlots())
}

func workerAllowance(d rules.Decision, hold time.Duration) worker.Allowance {
	return worker.Allowance{Slots: d.Slots, Why: d.Why(), Hold: hold}
}
