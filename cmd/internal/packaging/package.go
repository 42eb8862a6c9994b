package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb" // registers the format
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm" // registers the format
)

const (
	summary     = "Backups and batch jobs shared with friends, without a server"
	description = `Friends' computers keep encrypted, coded shards of each other's backups, and run
sandboxed tasks for each other.`
)

// formats are the kinds of packages, with the directory in which zsh looks for completions.
var formats = map[string]string{"deb": "/usr/share/zsh/vendor-completions", "rpm": "/usr/share/zsh/site-functions"}

// documents come with the program on every system.
var documents = []string{"docs/backups.md", "docs/giving.md", "docs/batches.md", "docs/trouble.md", "docs/install.md", "docs/jobs.md", "docs/security.md", "configs/gotong.yaml"}

// content is what all packages have, whatever their architecture.
type content struct {
	version string            // of the program
	files   map[string]string // path in the package → file here
	zsh     string            // its completion
}

// readProgram has the program write its manual pages and completions, and adds the service
// unit and the documents.
func (b *builder) readProgram(ctx context.Context, program string) (*content, error) {
	said, err := output(ctx, b.top, program, "version", "--json")
	if err != nil {
		return nil, err
	}
	var about struct{ Version string }
	if err := json.Unmarshal([]byte(said), &about); err != nil {
		return nil, err
	}
	c := &content{version: about.Version, files: map[string]string{}}
	pages := filepath.Join(b.scratch, "man")
	if err := os.Mkdir(pages, 0o755); err != nil {
		return nil, err
	}
	if _, err := output(ctx, b.top, program, "man", pages); err != nil {
		return nil, err
	}
	found, err := os.ReadDir(pages)
	if err != nil {
		return nil, err
	}
	for _, page := range found {
		text, err := os.ReadFile(filepath.Join(pages, page.Name()))
		if err != nil {
			return nil, err
		}
		if err := b.add(c, "/usr/share/man/man1/"+page.Name()+".gz", compress(text)); err != nil {
			return nil, err
		}
	}
	for shell, path := range map[string]string{
		"bash": "/usr/share/bash-completion/completions/gotong", "fish": "/usr/share/fish/vendor_completions.d/gotong.fish", "zsh": "/zsh",
	} {
		script, err := output(ctx, b.top, program, "completion", shell)
		if err != nil {
			return nil, err
		}
		if err := b.add(c, path, []byte(script+"\n")); err != nil {
			return nil, err
		}
	}
	c.zsh = c.files["/zsh"]
	delete(c.files, "/zsh")
	unit, err := serviceUnit(b.top)
	if err != nil {
		return nil, err
	}
	if err := b.add(c, "/usr/lib/systemd/user/gotong.service", unit); err != nil {
		return nil, err
	}
	for _, document := range documents {
		c.files["/usr/share/doc/gotong/"+filepath.Base(document)] = filepath.Join(b.top, document)
	}
	return c, nil
}

// add writes a file that packages have at path.
func (b *builder) add(c *content, path string, text []byte) error {
	here := filepath.Join(b.scratch, strings.ReplaceAll(path, "/", "_"))
	c.files[path] = here
	return os.WriteFile(here, text, 0o644)
}

// compress compresses without a name and a time, which would differ.
func compress(text []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid
	_, _ = w.Write(text)                                  // to memory: cannot fail
	_ = w.Close()
	return b.Bytes()
}

// serviceUnit returns the unit of configs/gotong.service for the program of a package.
func serviceUnit(top string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(top, "configs", "gotong.service"))
	if err != nil {
		return nil, err
	}
	_, unit, ok := strings.Cut(string(text), "[Unit]\n")
	const program = "%h/bin/gotong" // configs.UnitProgram
	if !ok || !strings.Contains(unit, program) {
		return nil, errors.New("configs/gotong.service is not what this program expects")
	}
	return []byte("# To run a peer from now on: systemctl --user enable --now gotong\n[Unit]\n" + strings.ReplaceAll(unit, program, "/usr/bin/gotong")), nil
}

// buildPackages builds the packages of a program for Linux.
func (b *builder) buildPackages(ctx context.Context, arch, program string, shared *content) error {
	notices, err := b.notices(ctx, "linux", arch)
	if err != nil {
		return err
	}
	for format, zsh := range formats {
		packager, err := nfpm.Get(format)
		if err != nil {
			return err
		}
		info := b.describe(arch, shared.version)
		put := func(here, path string, mode os.FileMode) {
			info.Contents = append(info.Contents, &files.Content{Source: here, Destination: path,
				FileInfo: &files.ContentFileInfo{Owner: "root", Group: "root", Mode: mode, MTime: b.made}})
		}
		put(program, "/usr/bin/gotong", 0o755)
		put(shared.zsh, zsh+"/_gotong", 0o644)
		put(notices, "/usr/share/doc/gotong/copyright", 0o644)
		for path, here := range shared.files {
			put(here, path, 0o644)
		}
		if format == "rpm" { // which has a field for the summary, and removes only directories that it is told of
			info.Description = description
			info.Contents = append(info.Contents, &files.Content{Destination: "/usr/share/doc/gotong", Type: files.TypeDir,
				FileInfo: &files.ContentFileInfo{Owner: "root", Group: "root", Mode: 0o755, MTime: b.made}})
		}
		nfpm.WithDefaults(info)
		var out bytes.Buffer
		name := packager.ConventionalFileName(info)
		if err := packager.Package(info, &out); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := os.WriteFile(filepath.Join(b.to, name), out.Bytes(), 0o644); err != nil {
			return err
		}
		b.names = append(b.names, name)
	}
	return nil
}

// describe returns what a package says of itself. Its version rises with the time of the
// commit, so that package managers see which one is newer.
func (b *builder) describe(arch, version string) *nfpm.Info {
	release, commit, _ := strings.Cut(version, "+")
	return &nfpm.Info{
		Name: "gotong", Arch: arch, Platform: "linux", Version: release, VersionMetadata: b.made.Format("20060102150405") + "." + commit,
		Section: "utils", Priority: "optional", Maintainer: "The gotong authors", Description: summary + "\n" + description, License: "Apache-2.0",
		MTime: b.made, DisableGlobbing: true,
		Overridables: nfpm.Overridables{
			Recommends: []string{"bash-completion", "ca-certificates", "fuse3"}, // the last two for notices and mounts
			Suggests:   []string{"bubblewrap"},                                  // for native commands
			RPM:        nfpm.RPM{BuildHost: "localhost", Summary: summary},
		},
	}
}

// notices writes the licences of everything that is in the program, which must come with it.
func (b *builder) notices(ctx context.Context, system, arch string) (string, error) {
	own, err := os.ReadFile(filepath.Join(b.top, "LICENSE"))
	if err != nil {
		return "", err
	}
	list, err := output(ctx, b.top, "env", "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0", "GOFLAGS=-mod=readonly", "go", "list", "-deps",
		"-f", "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}{{end}}{{end}}", "./cmd/gotong")
	if err != nil {
		return "", err
	}
	var text bytes.Buffer
	fmt.Fprintf(&text, "gotong\n\n%s\n", own)
	seen := map[string]bool{}
	for line := range strings.Lines(list) {
		module, dir, ok := strings.Cut(strings.TrimSpace(line), "\t")
		if !ok || seen[module] {
			continue
		}
		seen[module] = true
		licence, err := licenceIn(dir)
		if err != nil {
			return "", fmt.Errorf("%s: %w", module, err)
		}
		fmt.Fprintf(&text, "\n%s\n%s\n\n%s\n", strings.Repeat("-", 72), module, licence)
	}
	fmt.Fprintf(&text, "\n%s\nThe standard library of Go has the licence of golang.org/x/sys.\n", strings.Repeat("-", 72))
	path := filepath.Join(b.scratch, "notices-"+system+"-"+arch)
	return path, os.WriteFile(path, text.Bytes(), 0o644)
}

// licenceIn returns the texts of all files of a module that are about its licence.
func licenceIn(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var texts []string
	for _, e := range entries {
		name := strings.ToUpper(e.Name())
		if e.IsDir() || !strings.Contains(name, "LICEN") && !strings.HasPrefix(name, "COPYING") && !strings.HasPrefix(name, "NOTICE") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return "", err
		}
		texts = append(texts, string(text))
	}
	if len(texts) == 0 {
		return "", errors.New("no file about its licence was found")
	}
	return strings.Join(texts, "\n"), nil
}
