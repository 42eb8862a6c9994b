package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/spf13/cobra"

	"gotong/cmd/internal/firststart"
	"gotong/grid/home"
	"gotong/grid/web"
	controlv1 "gotong/proto/control/v1"
)

func (a *app) webCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "web",
		Short: "Show this peer in the browser",
		Long: `Web opens a page on which you can see whether everything is safe, look for files and
restore them, and decide what this machine gives. Only browsers of this machine reach it.

The address that web prints opens the page once, within a minute. The browser can then
use the page until it was closed for 12 hours or the peer stops; to open it again, run the
command again. With web.listen in the configuration the page always has the same address.

On a machine without a peer the page makes one: a new grid, a friend's grid, or what you
had on a lost machine.

For the page of a machine that you reach by ssh, set web.listen there to 127.0.0.1:8385,
and connect with ssh -L 8385:127.0.0.1:8385 HOST.`,
		Example: "  gotong web\n  gotong web --json",
		Args:    exactArgs(0),
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return openPage(c.Context(), a) }
	return c
}

// openPage shows the page of the running peer, or the one that makes a peer.
func openPage(ctx context.Context, a *app) error {
	if _, err := home.Open(a.home); err != nil && failureOf(err).code == exitNotSetUp {
		return firstStart(ctx, a)
	}
	return a.callPeer(ctx, func(ctx context.Context, peer controlv1.ControlClient) error {
		page, err := peer.OpenPage(ctx, &controlv1.OpenPageRequest{})
		if err != nil {
			return err
		}
		return showPage(a, a.home, page.Url)
	})
}

// startAndOpenPage is what a double click on the program does. It offers to start a peer
// that is not running, and opens the page.
func startAndOpenPage(ctx context.Context, a *app) error {
	if home.CheckIdle(a.home) == nil {
		runs, err := offerService(ctx, a)
		if runs {
			err = awaitPeer(ctx, a)
		}
		if err != nil {
			return err
		}
	}
	return openPage(ctx, a)
}

// showPage opens an address in the browser, or prints it. dir is private.
func showPage(a *app, dir, address string) error {
	if a.json {
		return a.printJSON(struct {
			Type string `json:"type"`
			URL  string `json:"url"`
		}{"ready", address})
	}
	if startBrowser(dir, address) == nil {
		fmt.Fprintln(a.stdout, "Your browser opens the page. If it does not:")
	} else {
		fmt.Fprintln(a.stdout, "Open this address in a browser of this machine within a minute:")
	}
	_, err := fmt.Fprintln(a.stdout, address)
	return err
}

// firstStart shows a page on which a machine without a peer gets one, until it has.
func firstStart(ctx context.Context, a *app) error {
	setup, err := firststart.New(a.home, canBeService())
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	server := web.NewServer(web.Options{Setup: setup, Logger: slog.New(slog.DiscardHandler)})
	closed := make(chan error, 1)
	go func() { closed <- server.Run(ctx) }()
	address, err := server.Open(ctx)
	if err != nil {
		return err
	}
	private, err := os.MkdirTemp("", "gotong-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(private)
	if err := showPage(a, private, address); err != nil {
		return err
	}
	err = setup.Wait(ctx, func() {
		fmt.Fprintln(a.stderr, "The new peer runs as long as this command. To run it from now on: gotong service install")
	})
	stop()
	return errors.Join(err, <-closed)
}

// startBrowser has the user's browser open an address. Other users see the arguments of
// programs, so the browser gets a private file that leads there.
func startBrowser(home, address string) error {
	file := filepath.Join(home, "page.html")
	text := fmt.Sprintf("<!doctype html><title>gotong</title><meta http-equiv=refresh content=\"0;url=%s\"><a href=\"%[1]s\">gotong</a>\n", address)
	link := (&url.URL{Scheme: "file", Path: filepath.ToSlash(file)}).String()
	var command *exec.Cmd
	switch {
	case runtime.GOOS == "darwin":
		command = exec.Command("open", link)
	case runtime.GOOS == "windows":
		command = exec.Command("rundll32", "url.dll,FileProtocolHandler", file)
	case os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") == "":
		return fmt.Errorf("no graphical session")
	default:
		command = exec.Command("xdg-open", link)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	return command.Start()
}
