// Package demo shows people what a grid does, with seven peers on their own machine.
package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"golang.org/x/sync/errgroup"

	"gotong/grid/control"
	"gotong/grid/localgrid"
	controlv1 "gotong/proto/control/v1"
	"gotong/storage/filename"
)

const (
	friends = 6 // without "you"
	killed  = 2
)

// demo is the state of one demonstration.
type demo struct {
	tell   func(line string)
	source string // what is backed up
	place  string // temporary directory
	grid   *localgrid.Grid
	you    *localgrid.Peer
	report Report
}

// Report is what a demonstration did, as gotong demo --json prints it.
type Report struct {
	Type    string   `json:"type"`
	Peers   int      `json:"peers"`
	Killed  int      `json:"killed"`
	Backup  backup   `json:"backup"`
	Again   backup   `json:"backup_again"`
	Restore restored `json:"restore"`
	Batch   batch    `json:"batch"`
	Seconds float64  `json:"seconds"`
	Kept    string   `json:"kept,omitempty"`
}

// backup is the summary line of a backup.
type backup struct {
	Snapshot      string  `json:"snapshot"`
	Files         uint64  `json:"files"`
	Bytes         uint64  `json:"bytes"`
	NewBytes      uint64  `json:"new_bytes"`
	StoredBytes   uint64  `json:"stored_bytes"`
	Seconds       float64 `json:"seconds"`
	SurvivesSites int     `json:"survives_sites"`
	Skipped       uint64  `json:"skipped"`
	Redundancy    string  `json:"redundancy"`
}

// restored is the summary line of a restore and what the comparison found.
type restored struct {
	Files    uint64  `json:"files"`
	Bytes    uint64  `json:"bytes"`
	Seconds  float64 `json:"seconds"`
	Compared int     `json:"compared"`
	Differ   int     `json:"differ"`
}

// Run shows a grid of seven peers on this machine, which back up a directory, lose two of
// them, restore and run a batch. It tells each step in a line for people. The grid ends
// with it unless it is to be kept.
func Run(ctx context.Context, source string, keep bool, tell func(line string)) (_ Report, err error) {
	executable, err := os.Executable()
	if err != nil {
		return Report{}, err
	}
	place, err := os.MkdirTemp("", "gotong-demo-")
	if err != nil {
		return Report{}, err
	}
	if keep { // "go run" deletes its program when it ends; the peers need theirs longer
		if executable, err = copyProgram(executable, place); err != nil {
			return Report{}, errors.Join(err, os.RemoveAll(place))
		}
	}
	d := &demo{tell: tell, source: source, place: place, grid: localgrid.New(localgrid.Config{
		Executable: executable,
		Dir:        place,
		Env:        []string{"GOTONG_GOSSIP_PRESET=local", "GOTONG_DISCOVERY_MDNS=false", "GOTONG_NETWORK_MAP=false"},
		Args:       []string{"--slots", "1"},
		Detach:     keep,
	})}
	d.report = Report{Type: "summary", Peers: friends + 1, Killed: killed}
	begin := time.Now()
	err = d.runSteps(ctx)
	if keep && err == nil {
		d.report.Kept = place
		d.sayKept()
	} else {
		err = errors.Join(err, d.grid.Close(), removeTree(place))
	}
	if err != nil {
		return Report{}, err
	}
	d.report.Seconds = time.Since(begin).Seconds()
	d.announce("Done in %.1f s.", d.report.Seconds)
	return d.report, nil
}

func (d *demo) runSteps(ctx context.Context) error {
	for _, step := range []func(context.Context) error{d.startPeers, d.backUpTwice, d.killTwo, d.restoreAndCompare, d.runBatch} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// announce tells a line. One that begins with a tab is a command to copy.
func (d *demo) announce(format string, args ...any) { d.tell(fmt.Sprintf(format, args...)) }

func (d *demo) startPeers(ctx context.Context) error {
	begin := time.Now()
	var err error
	if d.you, err = d.grid.Found(ctx, "you"); err != nil {
		return err
	}
	joins, joining := errgroup.WithContext(ctx)
	for i := range friends {
		joins.Go(func() error {
			_, err := d.grid.Join(joining, d.you, fmt.Sprintf("friend-%d", i+1))
			return err
		})
	}
	if err := joins.Wait(); err != nil {
		return err
	}
	if err := d.grid.WaitAlive(ctx, d.you, friends+1); err != nil {
		return err
	}
	d.announce("1. Seven peers on this machine found each other in %.1f s: you and %d friends, each a process with its own key and disk.",
		time.Since(begin).Seconds(), friends)
	return nil
}

func (d *demo) backUpTwice(ctx context.Context) error {
	for _, into := range []*backup{&d.report.Backup, &d.report.Again} {
		err := d.you.JSON(ctx, into, "backup", d.source)
		var failed *localgrid.CommandError
		if errors.As(err, &failed) && failed.Code == int(controlv1.Kind_KIND_SKIPPED) {
			d.announce("   (%d items could not be read and were left out)", into.Skipped)
		} else if err != nil {
			return err
		}
	}
	b, again := d.report.Backup, d.report.Again
	d.announce("2. Backed up %s: %s, %s in %.1f s (%s). Encrypted, coded %s, %s stored on friends' disks; any %d friends may vanish.",
		d.source, english.Plural(int(b.Files), "file", ""), humanize.Bytes(b.Bytes), b.Seconds, rateText(b.Bytes, b.Seconds),
		b.Redundancy, humanize.Bytes(b.StoredBytes), b.SurvivesSites)
	d.announce("   Backed up again, unchanged: %.1f s, %s sent.", again.Seconds, humanize.Bytes(again.StoredBytes))
	return nil
}

// killTwo kills the first two friends without warning, as a power cut does.
func (d *demo) killTwo(context.Context) error {
	for _, p := range d.grid.Peers()[1 : 1+killed] {
		if err := p.Kill(); err != nil {
			return err
		}
	}
	d.announce("3. Killed %d friends (kill -9).", killed)
	return nil
}

func (d *demo) restoreAndCompare(ctx context.Context) error {
	target := filepath.Join(d.place, "restored")
	r := &d.report.Restore
	if err := d.you.JSON(ctx, r, "restore", d.report.Backup.Snapshot, "--target", target); err != nil {
		return err
	}
	compared, different, err := compareTrees(ctx, d.source, filepath.Join(target, filename.InTree(d.source)))
	if err != nil {
		return err
	}
	r.Compared, r.Differ = compared, len(different)
	if len(different) > int(d.report.Backup.Skipped) {
		return &control.Failure{Kind: controlv1.Kind_KIND_FAILED, What: fmt.Sprintf("%d of %d restored files differ, %s first", len(different), compared, different[0]),
			Meaning: "either they changed during the demo, or gotong has a bug"}
	}
	d.announce("4. Restored without them: %s in %.1f s (%s). Compared %d files by SHA-256: all equal.",
		humanize.Bytes(r.Bytes), r.Seconds, rateText(r.Bytes, r.Seconds), compared)
	return nil
}

func rateText(bytes uint64, seconds float64) string {
	return humanize.Bytes(uint64(float64(bytes)/max(seconds, time.Millisecond.Seconds()))) + "/s"
}

func (d *demo) sayKept() {
	d.announce("")
	d.announce("The grid keeps running in %s. To use a peer, name its home, for example:", d.place)
	d.announce("")
	program := filepath.Join(d.place, programName())
	for i, p := range d.grid.Peers() {
		if p.PID() == 0 {
			d.announce("\t%s up --home %s     # %s was killed; this starts it again", program, p.Home, p.Name)
			continue
		}
		command := []string{"peers", "status", "snapshots"}[i%3]
		d.announce("\t%s %s --home %s     # %s, process %d", program, command, p.Home, p.Name, p.PID())
	}
	d.announce("")
	d.announce("Stop a peer with gotong stop --home HOME; when all are stopped, delete %s.", d.place)
	d.announce("")
}

func programName() string {
	if runtime.GOOS == "windows" {
		return "gotong.exe"
	}
	return "gotong"
}

// copyProgram copies the running program into dir.
func copyProgram(executable, dir string) (string, error) {
	data, err := os.ReadFile(executable)
	if err != nil {
		return "", err
	}
	copied := filepath.Join(dir, programName())
	return copied, os.WriteFile(copied, data, 0o755)
}

// removeTree deletes the demo's files, including restored directories without write
// permission.
func removeTree(dir string) error {
	if os.RemoveAll(dir) == nil {
		return nil
	}
	_ = filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if entry != nil && entry.IsDir() {
			_ = os.Chmod(path, 0o700) // RemoveAll below reports what it could not delete
		}
		return nil
	})
	return os.RemoveAll(dir)
}
