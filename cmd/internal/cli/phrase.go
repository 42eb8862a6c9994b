package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"gotong/cmd/internal/paper"
	"gotong/cmd/internal/screen"
	"gotong/grid"
	"gotong/grid/identity"
	"gotong/grid/invite"
	"gotong/grid/textfile"
)

const (
	maxSecretFileBytes = 4096     // room for a phrase or a code with white space
	maxSheetFileBytes  = 64 << 10 // a printed sheet with its QR code
)

// partUsage describes --part.
const partUsage = "`file` with a part of the phrase that a friend keeps, or with the text of its QR code; give as many as are needed, or - to type them"

// readPhraseFile returns the text of a phrase file, or "" if name is empty.
func (c *console) readPhraseFile(name string) (string, error) {
	switch {
	case name == "":
		return "", nil
	case name == "-" && isTerminal(c.stdin):
		return c.askPhrase(nil)
	}
	text, err := c.readSmall(name)
	if err == nil && text == "" {
		err = errors.New(name + " is empty") // "" would mean a new owner
	}
	if err != nil {
		return "", &failure{code: exitUsage, what: fmt.Sprintf("cannot read the recovery phrase: %v", err), meaning: "nothing was changed",
			next: "--phrase-file FILE, or - for standard input", cause: err}
	}
	return text, nil
}

// askPhrase asks for the phrase, or for parts of it, on the terminal. If isOwn is not nil,
// it accepts the wanted phrase, which helps to find mistakes.
func (c *console) askPhrase(isOwn func(identity.Phrase) bool) (string, error) {
	if !isTerminal(c.stdin) {
		return "", phraseNeeded(errNoTerminal)
	}
	phrase, err := c.questions().AskPhrase(isOwn)
	if err != nil {
		return "", phraseNeeded(err)
	}
	return phrase.String(), nil
}

func phraseNeeded(cause error) error {
	return &failure{code: exitWrongPhrase, what: "this needs the recovery phrase", meaning: "nothing was changed",
		next: "the same command with --phrase-file FILE, or - for standard input", cause: cause}
}

// questions returns the terminal for words that are secret: the screen shows what is typed
// until the line ends.
func (c *console) questions() paper.Terminal {
	return paper.Terminal{
		Ask: func(prompt string) (string, error) {
			line, err := c.askLine(prompt)
			if width, _ := screen.Size(c.stderr); err == nil && width > 0 && screen.UseEscapes(c.stderr) {
				fmt.Fprintf(c.stderr, "\x1b[%dA\x1b[J", 1+(len(prompt)+utf8.RuneCountInString(line))/width)
			}
			return line, err
		},
		Say: func(text string) { tell(c.stderr, "%s\n", printableLines(text)) },
	}
}

// readParts reads parts of the phrase from files, asks on the terminal for those that are
// missing, and returns the phrase. The sheets have the members that stand beside the parts.
func (c *console) readParts(files []string) (string, []invite.PartSheet, error) {
	fail := func(err error) (string, []invite.PartSheet, error) {
		return "", nil, &failure{code: exitWrongPhrase, what: err.Error(), meaning: "nothing was changed",
			next: "compare the numbers and the set on the papers; --part FILE for each part, or --part - to type them", cause: err}
	}
	var parts []invite.Part
	var sheets []invite.PartSheet
	for _, name := range files {
		if name == "-" && isTerminal(c.stdin) {
			continue
		}
		text, err := c.readText(name, maxSheetFileBytes)
		if err != nil {
			return fail(fmt.Errorf("cannot read a part of the recovery phrase: %w", err))
		}
		found, err := invite.ParseParts(text)
		if err != nil {
			return fail(fmt.Errorf("%s: %w", name, err))
		}
		for _, s := range found {
			parts, sheets = append(parts, s.Part), append(sheets, s)
		}
	}
	if err := invite.CheckParts(parts); err != nil {
		return fail(err)
	}
	join := invite.JoinParts
	if isTerminal(c.stdin) {
		join = c.questions().AskParts
	}
	phrase, err := join(parts)
	if err != nil {
		return fail(err)
	}
	return phrase.String(), sheets, nil
}

// contactsOf returns the members on the papers of parts, each once.
func contactsOf(sheets []invite.PartSheet) (of grid.GridID, members []invite.SheetMember) {
	seen := map[grid.PeerID]bool{}
	for _, s := range sheets {
		for _, m := range s.Members {
			if !seen[m.Peer] {
				seen[m.Peer], members = true, append(members, m)
			}
		}
		if !s.Grid.IsZero() {
			of = s.Grid
		}
	}
	return of, members
}

// readSmall reads a small text file, or standard input for "-".
func (c *console) readSmall(name string) (string, error) { return c.readText(name, maxSecretFileBytes) }

// readText reads a text file of at most limit bytes, or standard input for "-".
func (c *console) readText(name string, limit int64) (string, error) {
	var r io.Reader = c.stdin
	if name == "-" && isTerminal(c.stdin) {
		return c.askHidden("Input (not shown): ")
	}
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return "", err
		}
		defer f.Close()
		r = f
	}
	read, err := io.ReadAll(io.LimitReader(textfile.NewReader(r), limit+1))
	if err != nil {
		return "", err
	}
	if int64(len(read)) > limit {
		return "", fmt.Errorf("%s: longer than %d bytes", name, limit)
	}
	// Words and codes are ASCII in any code page; other bytes only separate them.
	return strings.TrimSpace(strings.ToValidUTF8(string(read), " ")), nil
}

// askHidden reads a line from the terminal without showing it.
func (c *console) askHidden(prompt string) (string, error) {
	f, ok := c.stdin.(*os.File)
	if !ok || !isTerminal(f) {
		return "", errNoTerminal
	}
	before, err := term.GetState(int(f.Fd()))
	if err != nil {
		return "", err
	}
	fmt.Fprint(c.stderr, prompt)
	text, err := c.untilInterrupted(func() (string, error) {
		text, err := term.ReadPassword(int(f.Fd()))
		return strings.TrimSpace(string(text)), err
	})
	fmt.Fprintln(c.stderr)
	if errors.Is(err, errInterrupted) {
		return "", errors.Join(err, term.Restore(int(f.Fd()), before)) // else the shell shows nothing that is typed
	}
	return text, err
}
