package jobfile

import (
	"fmt"
	"io"
	"os"
	"strings"
)

// howToBuild ends the refusal of a program.
const howToBuild = "build it for WASI preview 1: GOOS=wasip1 GOARCH=wasm go build, cargo build --target wasm32-wasip1, or clang --target=wasm32-wasi"

// CheckModule returns an error that says what to do unless a file begins like a WASM module.
// Commands check this before they send one, because otherwise every worker would have to
// refuse it. The error calls the file by name; native is how the user asks for a native command.
func CheckModule(path, name, native string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, 8))
	if err != nil {
		return err
	}
	version, isWASM := strings.CutPrefix(string(head), "\x00asm")
	switch {
	case isWASM && strings.HasSuffix(version, "\x01\x00") && len(version) == 4:
		return fmt.Errorf("%s is a WASM component (wasip2), which the sandbox does not run; %s", name, howToBuild)
	case isWASM:
		return nil
	case strings.HasPrefix(string(head), "#!") || strings.HasSuffix(name, ".py"):
		return fmt.Errorf("%s is a script, not a WASM module; send it as an input and start its interpreter with %s, where donors allow that", name, native)
	}
	return fmt.Errorf("%s is not a WASM module; %s. Commands that donors have installed run with %s, where they allow that", name, howToBuild, native)
}
