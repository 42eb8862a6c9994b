// Command packaging builds what people install: static programs, packages for Debian and
// Fedora, archives for Windows and macOS, and a file of checksums. The same commit and the
// same Go give the same bytes, wherever and whenever. Run it anywhere in a checkout:
//
//	go -C cmd/internal/packaging run .
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// allTargets are the systems for which programs are built. Those of Linux become packages
// too, the others archives.
const allTargets = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64"

func main() {
	to := flag.String("to", "", "`directory` for the results (default: dist in the checkout); what is there is replaced")
	targets := flag.String("targets", allTargets, "`systems` to build for, with commas")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *to, strings.Split(*targets, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, to string, targets []string) error {
	top, err := output(ctx, ".", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return fmt.Errorf("packages are built from a git checkout, whose commit they name: %w", err)
	}
	if to == "" {
		to = filepath.Join(top, "dist")
	}
	names, err := build(ctx, top, to, targets)
	for _, name := range names {
		fmt.Println(filepath.Join(to, name))
	}
	return err
}

// build builds everything from the checkout at top, and returns the names of the files that
// it made in the directory to.
func build(ctx context.Context, top, to string, targets []string) ([]string, error) {
	b := builder{top: top, to: to}
	if err := b.readCommit(ctx); err != nil {
		return nil, err
	}
	var err error
	if b.scratch, err = os.MkdirTemp("", "gotong-packaging-"); err != nil {
		return nil, err
	}
	defer os.RemoveAll(b.scratch)
	if err := errors.Join(os.RemoveAll(to), os.MkdirAll(to, 0o755)); err != nil {
		return nil, err
	}
	if err := b.buildAll(ctx, targets); err != nil {
		return nil, err
	}
	return b.names, b.writeSums()
}

// builder builds from one checkout.
type builder struct {
	top, to  string
	commit   string
	made     time.Time // when the commit was made: the time of all files
	modified bool      // there are changes that are in no commit
	scratch  string    // for files on their way into packages
	names    []string  // what is finished, in to
}

func (b *builder) readCommit(ctx context.Context) error {
	said, err := output(ctx, b.top, "git", "show", "--no-patch", "--format=%H %ct", "HEAD")
	if err != nil {
		return err
	}
	commit, seconds, _ := strings.Cut(said, " ")
	epoch, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return fmt.Errorf("the time of the commit: %w", err)
	}
	b.commit, b.made = commit, time.Unix(epoch, 0).UTC()
	changed, err := output(ctx, b.top, "git", "status", "--porcelain")
	if b.modified = changed != ""; b.modified {
		fmt.Fprintln(os.Stderr, "packaging: this checkout has changes that are in no commit; the version says modified")
	}
	return err
}

func (b *builder) buildAll(ctx context.Context, targets []string) error {
	programs := map[string]string{}
	for _, target := range targets {
		name := "gotong-" + strings.ReplaceAll(target, "/", "-")
		if strings.HasPrefix(target, "windows/") {
			name += ".exe"
		}
		programs[target] = filepath.Join(b.to, name)
		if err := b.buildProgram(ctx, target, programs[target]); err != nil {
			return err
		}
		b.names = append(b.names, name)
	}
	here := runtime.GOOS + "/" + runtime.GOARCH
	own, ok := programs[here]
	if !ok {
		own = filepath.Join(b.scratch, "gotong")
		if err := b.buildProgram(ctx, here, own); err != nil {
			return err
		}
	}
	shared, err := b.readProgram(ctx, own)
	if err != nil {
		return err
	}
	for target, program := range programs {
		if system, arch, _ := strings.Cut(target, "/"); system == "linux" {
			err = b.buildPackages(ctx, arch, program, shared)
		} else {
			err = b.buildArchive(ctx, system, arch, program)
		}
		if err != nil {
			return fmt.Errorf("packages for %s: %w", target, err)
		}
	}
	return nil
}

// buildProgram builds the program for one system. What is set on this machine must not
// change it.
func (b *builder) buildProgram(ctx context.Context, target, path string) error {
	system, arch, ok := strings.Cut(target, "/")
	if !ok {
		return fmt.Errorf("%q is no system: write it as linux/amd64", target)
	}
	const self = " -X gotong/grid/self."
	flags := "-ldflags=-s -w" + self + "revision=" + b.commit + self + "revisionTime=" + b.made.Format(time.RFC3339) + self + "modified=" + strconv.FormatBool(b.modified)
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", flags, "-o", path, "./cmd/gotong")
	cmd.Dir = b.top
	cmd.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0", "GOFLAGS=-mod=readonly", "GOWORK=off", "GOAMD64=v1", "GOARM64=v8.0", "GOFIPS140=off")
	if said, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go build for %s: %w\n%s", target, err, said)
	}
	return nil
}

// writeSums writes the checksums of everything, in the form of sha256sum.
func (b *builder) writeSums() error {
	var sums bytes.Buffer
	slices.Sort(b.names)
	for _, name := range b.names {
		content, err := os.ReadFile(filepath.Join(b.to, name))
		if err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(content), name)
	}
	const name = "SHA256SUMS"
	b.names = append(b.names, name)
	return os.WriteFile(filepath.Join(b.to, name), sums.Bytes(), 0o644)
}

// output returns what a command prints, without the last line end.
func output(ctx context.Context, dir, name string, arguments ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, arguments...)
	cmd.Dir = dir
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, arguments[0], err, bytes.TrimSpace(said.Bytes()))
	}
	return strings.TrimRight(string(out), "\n"), nil
}
