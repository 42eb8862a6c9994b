package cli

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/rogpeppe/go-internal/testscript"

	"gotong/grid/control"
	controlv1 "gotong/proto/control/v1"
	"gotong/tasks/guests"
)

const readyWait = 2 * time.Minute

// exitCodeIs is "code N gotong ARGS…": the command must end with that code. What it
// printed can be matched with "stdout" and "stderr" as after exec.
func exitCodeIs(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code N gotong ARGS…")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	err = ts.Exec(args[1], args[2:]...)
	got := 0
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		got = exit.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// writeGuest is "guest NAME": it writes a module to NAME.wasm.
func writeGuest(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: guest NAME")
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]+".wasm"), guests.Module(args[0]), 0o600))
}

// writeText is "write FILE TEXT", with the escapes of Go in the text.
func writeText(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: write FILE TEXT")
	}
	text, err := strconv.Unquote(`"` + args[1] + `"`)
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(text), 0o600))
}

// waitReady is "ready HOME N": it returns when the peer of that home serves and
// sees N peers alive.
func waitReady(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: ready HOME N")
	}
	want, err := strconv.Atoi(args[1])
	ts.Check(err)
	ctx, cancel := context.WithTimeout(context.Background(), readyWait)
	defer cancel()
	var last error
	for ctx.Err() == nil {
		if last = aliveIs(ctx, ts.MkAbs(args[0]), want); last == nil {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
	ts.Fatalf("%s is not ready with %d peers: %v", args[0], want, last)
}

func aliveIs(ctx context.Context, home string, want int) error {
	conn, err := control.Dial(ctx, home)
	if err != nil {
		return err
	}
	defer conn.Close()
	list, err := controlv1.NewControlClient(conn).Peers(ctx, &controlv1.PeersRequest{})
	if err != nil {
		return err
	}
	var states bytes.Buffer
	alive := 0
	for _, p := range list.Peers {
		states.WriteString(p.Name + " " + p.State + ", ")
		if p.State == "alive" {
			alive++
		}
	}
	if alive != want {
		return errors.New(strings.TrimSuffix(states.String(), ", "))
	}
	return nil
}

// appendConfig is "appendconfig FILE LINES": it appends the second file to the
// first, with environment variables put in.
func appendConfig(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: appendconfig FILE LINES")
	}
	file := ts.MkAbs(args[0])
	lines := os.Expand(ts.ReadFile(args[1]), ts.Getenv)
	ts.Check(os.WriteFile(file, []byte(ts.ReadFile(args[0])+lines), 0o600))
}

// saveAs is "saveas ENCODING FILE NEW": it writes a file again as an editor on Windows
// does, with its line ends. utf16 is "Unicode", utf8 has a mark, ansi is the code page.
func saveAs(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: saveas utf16|utf8|ansi FILE NEW")
	}
	text := strings.ReplaceAll(ts.ReadFile(args[1]), "\n", "\r\n")
	var out []byte
	switch args[0] {
	case "utf16":
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			out = binary.LittleEndian.AppendUint16(out, unit)
		}
	case "utf8":
		out = []byte("\ufeff" + text)
	case "ansi":
		for _, r := range text {
			out = append(out, byte(r)) // Latin-1 is enough here
		}
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[2]), out, 0o600))
}

// until is "until PATTERN gotong ARGS…": it runs the command until its output
// matches; "! until" until it does not.
func until(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: until PATTERN gotong ARGS…")
	}
	pattern, err := regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	for deadline := time.Now().Add(readyWait); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		if err := ts.Exec(args[1], args[2:]...); err == nil && pattern.MatchString(ts.ReadFile("stdout")) != neg {
			return
		}
	}
	ts.Fatalf("no output matches %s", args[0])
}

// firstID is "firstid": ID becomes the first id in the output.
func firstID(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: firstid")
	}
	found := regexp.MustCompile(`[0-9a-f]{64}`).FindString(ts.ReadFile("stdout"))
	if found == "" {
		ts.Fatalf("no id in the output")
	}
	ts.Setenv("ID", found)
}

// firstPeer is "firstpeer": PEER becomes the short id of the first peer in the JSON output.
func firstPeer(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 0 {
		ts.Fatalf("usage: firstpeer")
	}
	found := regexp.MustCompile(`"id":"([a-z2-7]{8})`).FindStringSubmatch(ts.ReadFile("stdout"))
	if found == nil {
		ts.Fatalf("no peer in the output")
	}
	ts.Setenv("PEER", found[1])
}
