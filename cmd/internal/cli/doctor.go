package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"gotong/cmd/internal/config"
	"gotong/grid/disk"
	"gotong/grid/home"
	"gotong/grid/settings"
	"gotong/tasks/native"
	"gotong/tasks/rules"
	"gotong/tasks/sandbox"
)

// slowSync is the time from which a sync to disk is reported as slow.
const slowSync = 250 * time.Millisecond

// finding is the result of one check.
type finding struct {
	name     string
	ok       bool
	required bool
	why      string // what was found, in words
	do       string // advice, if it is not ok
}

func (a *app) doctorCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Check whether this machine can be a good peer",
		Long: `Doctor checks this machine and, if the peer is running, the grid. It prints one line
for each check, with advice if something is wrong: home directory, disk, each layer
of the sandbox, bubblewrap for native commands, cgroups, the sensors for the donor's
rules, who is notified, clock and port (other members are asked about these), versions
of the peers, sites that may fail together, and recovery. The exit code is 1 if a
required check fails; all others are only notes.`,
		Example: "  gotong doctor\n  gotong doctor --json",
		Args:    exactArgs(0),
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		d := &doctor{app: a}
		d.checkMachine(c.Context())
		d.checkGrid(c.Context())
		return d.printFindings()
	}
	return c
}

// doctor collects findings.
type doctor struct {
	app      *app
	cfg      settings.Config
	findings []finding
}

func (d *doctor) addFinding(f finding) {
	if f.ok {
		f.do = ""
	}
	d.findings = append(d.findings, f)
}

// requireOK adds a required check. It is ok if err is nil; otherwise err is the reason.
func (d *doctor) requireOK(name string, err error, found, do string) {
	d.addCheck(finding{name: name, required: true, why: found, do: do}, err)
}

// wantOK is like requireOK, for a check that is not required.
func (d *doctor) wantOK(name string, err error, found, do string) {
	d.addCheck(finding{name: name, why: found, do: do}, err)
}

func (d *doctor) addCheck(f finding, err error) {
	if f.ok = err == nil; !f.ok {
		f.why = err.Error()
	}
	d.addFinding(f)
}

// checkMachine runs the checks that need no running peer.
func (d *doctor) checkMachine(ctx context.Context) {
	result, err := config.Load(d.app.home, nil)
	if d.cfg = result.Config; err != nil {
		d.cfg = settings.DefaultConfig()
	}
	d.requireOK("configuration", err, "read from "+filepath.Join(d.app.home, config.FileName), "gotong config")
	d.checkHome()
	d.checkDisk()
	d.checkSandbox(ctx)
	d.checkSensors()
	d.checkNotices()
	synced, err := clockSynced()
	switch {
	case err != nil:
		d.wantOK("clock", fmt.Errorf("cannot tell: %w", err), "", "make this machine set its time from the network")
	case !synced:
		d.wantOK("clock", fmt.Errorf("the system clock is not in sync"), "", "set it from the network, for example: timedatectl set-ntp true")
	default:
		d.wantOK("clock", nil, "the system clock is in sync", "")
	}
}

func (d *doctor) checkHome() {
	others, err := home.AccessOf(d.app.home)
	switch {
	case err != nil:
		d.requireOK("home", fmt.Errorf("there is no peer in %s", d.app.home), "", "gotong init, or gotong join")
	case others.Write:
		d.requireOK("home", fmt.Errorf("other users can write to %s (%s)", d.app.home, others.Why), "", others.Mend)
	case others.Read: // the keys in it have their own protection
		d.wantOK("home", fmt.Errorf("other users can look into %s (%s)", d.app.home, others.Why), "", others.Mend)
	default:
		d.requireOK("home", nil, "only you can open "+d.app.home, "")
	}
}

// checkDisk checks the free space and how long a sync takes.
func (d *doctor) checkDisk() {
	dir := d.app.home
	if _, err := os.Stat(dir); err != nil {
		dir = os.TempDir()
	}
	free, err := disk.Free(dir)
	if least := uint64(d.cfg.Donate.DiskFree); err == nil && free < least {
		err = fmt.Errorf("%s free, but %s should stay free", settings.Size(free), settings.Size(least))
	}
	d.requireOK("disk room", err, settings.Size(free).String()+" free", "free some space on the file system of "+dir)
	took, err := syncTime(dir)
	if err == nil && took > slowSync {
		d.wantOK("disk sync", fmt.Errorf("a sync takes %s", took.Round(time.Millisecond)), "", "put the home on a faster disk: every shard that is stored waits for a sync")
		return
	}
	d.requireOK("disk sync", err, fmt.Sprintf("a sync takes %s", took.Round(100*time.Microsecond)), "make "+dir+" writable")
}

func syncTime(dir string) (took time.Duration, err error) {
	f, err := os.CreateTemp(dir, ".doctor-")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if _, err := f.Write(make([]byte, 4096)); err != nil {
		return 0, err
	}
	begin := time.Now()
	err = f.Sync()
	return time.Since(begin), err
}

// checkSandbox checks the layers of the sandbox.
func (d *doctor) checkSandbox(ctx context.Context) {
	options := sandbox.Options{}
	var noCgroup error
	if options.Cgroup, noCgroup = sandbox.FindCgroup(); noCgroup != nil {
		options.NoCgroup = noCgroup.Error()
	}
	if runtime.GOOS == "linux" {
		d.wantOK("cgroup", noCgroup, "delegated: "+options.Cgroup, "run the peer as a service, which has a cgroup of its own: gotong service install")
	}
	options.Cgroup = "" // only the peer may use it
	gives := d.cfg.Slots > 0
	launcher, err := sandbox.OpenLauncher(options)
	if err != nil {
		d.addCheck(finding{name: "sandbox", required: gives, do: "gotong sandbox test"}, err)
		return
	}
	defer launcher.Close()
	dir, err := os.MkdirTemp("", "gotong-doctor-")
	if err != nil {
		d.addCheck(finding{name: "sandbox", required: gives, do: "make " + os.TempDir() + " writable"}, err)
		return
	}
	defer os.RemoveAll(dir)
	layers, err := launcher.ReportLayers(ctx, dir)
	if err != nil {
		d.addCheck(finding{name: "sandbox", required: gives, do: "gotong sandbox test"}, err)
	}
	for _, l := range layers {
		if l.Name != sandbox.LayerCgroup {
			do := onLinux("a newer kernel, or fewer restrictions on this process; ") + "gotong sandbox test shows what difference it makes"
			if strings.Contains(l.Why, sandbox.StaticBuild) {
				do = sandbox.StaticBuild
			}
			d.addFinding(finding{name: "sandbox: " + l.Name, ok: l.Active, required: l.Required && gives, why: layerWords(l), do: do})
		}
	}
	_, err = native.Probe(ctx, launcher)
	wanted := len(d.cfg.Donate.Native) > 0 && d.cfg.Donate.Native[0] != "none"
	found := "bubblewrap works; donate.native: " + strings.Join(d.cfg.Donate.Native, ", ")
	do := onLinux("install bubblewrap (apt install bubblewrap), or ") + "keep donate.native at none"
	d.addCheck(finding{name: "native commands", required: wanted && gives, why: found, do: do}, err)
}

// onLinux returns advice that is of use only on Linux, and elsewhere nothing.
func onLinux(advice string) string {
	if runtime.GOOS != "linux" {
		return ""
	}
	return advice
}

func layerWords(l sandbox.Layer) string {
	if l.Active {
		return "active"
	}
	return l.Why
}

// checkSensors checks the sensors that the donor's rules need.
func (d *doctor) checkSensors() {
	s := rules.OpenSensors(rules.SensorsConfig{
		Source: d.cfg.Donate.IdleSource, Sys: d.cfg.Donate.SysfsRoot, Dir: os.TempDir(), DiskFree: func(dir string) (int64, error) {
			free, err := disk.Free(dir)
			return int64(free), err
		},
	})
	defer s.Close()
	f := s.Read(time.Now(), false)
	input := finding{name: "user input", ok: f.Input.Known || f.Input.NoUser || d.cfg.Donate.Idle == 0, why: f.Input.Why, do: "set donate.idle_source, or donate.idle: 0s if the user's presence does not matter"}
	switch {
	case f.Input.NoUser:
		input.why = "this machine has no seat and no input device"
	case f.Input.Known:
		input.why = "detected by " + f.Input.Source
	case input.ok:
		input.why = "not needed (donate.idle: 0s)"
	}
	d.addFinding(input)
	power := finding{name: "power supply", ok: f.Power.Known, why: f.Power.Detail, do: onLinux("make "+d.cfg.Donate.SysfsRoot+"/class/power_supply readable, or ") + "set donate.battery"}
	if power.why == "" {
		power.why = "not on battery"
		if !power.ok {
			power.why = "unknown"
		}
	}
	d.addFinding(power)
	d.addFinding(finding{name: "load and memory", ok: f.Memory.Known, why: map[bool]string{true: "known", false: "unknown"}[f.Memory.Known], do: onLinux("make /proc readable")})
}

// printFindings shows the findings and fails if a required one is not ok.
func (d *doctor) printFindings() error {
	a := d.app
	var bad []string
	list := make([]checkJSON, 0, len(d.findings))
	for _, f := range d.findings {
		if f.required && !f.ok {
			bad = append(bad, f.name)
		}
		list = append(list, checkJSON{f.name, f.ok, f.why, f.do})
		if a.json {
			continue
		}
		verdict := "ok  "
		switch {
		case !f.ok && f.required:
			verdict = "BAD "
		case !f.ok:
			verdict = "note"
		}
		tellUnder(a.stdout, verdict+"  ", f.name+": "+printable(f.why))
		if f.do != "" {
			tellUnder(a.stdout, "        try: ", printable(f.do))
		}
	}
	if a.json {
		if err := a.printJSON(struct {
			Checks []checkJSON `json:"checks"`
		}{list}); err != nil {
			return err
		}
	}
	if len(bad) == 0 {
		return nil
	}
	return &failure{code: exitFailed, what: "required checks failed: " + strings.Join(bad, ", ")}
}

type checkJSON struct {
	Name string `json:"name"`
	OK   bool   `json:"ok"`
	Why  string `json:"why"`
	Do   string `json:"do"`
}

// checkDial returns an error if no program answers at an address of this machine.
func checkDial(ctx context.Context, address string) error {
	dialer := net.Dialer{Timeout: 3 * time.Second}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}
