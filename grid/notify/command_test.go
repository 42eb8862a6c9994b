package notify

import (
	"strings"
	"testing"
)

func TestBatchFileGetsOnlyText(t *testing.T) {
	const text = "\"Tom & Ann\" is 90% full | <b> ^ (!)\nsecond line"
	if got := command("tell.CMD").argument("windows", text); strings.ContainsAny(got, "\"&%|<>^()!\n") || !strings.HasSuffix(got, "second line") {
		t.Errorf("a batch file gets %q", got)
	}
	if command("tell.EXE").argument("windows", text) != text || command("tell.cmd").argument("linux", text) != text {
		t.Error("a program gets another text")
	}
}
