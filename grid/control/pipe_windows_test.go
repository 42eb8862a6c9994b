package control

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"

	controlv1 "gotong/proto/control/v1"
)

// acceptAll accepts connections, and keeps them until the test ends.
func acceptAll(t *testing.T, l net.Listener) {
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			defer conn.Close()
		}
	}()
}

func TestPipeIsForThisUserAlone(t *testing.T) {
	home := t.TempDir()
	l, err := Listen(home)
	if err != nil {
		t.Fatal(err)
	}
	acceptAll(t, l)
	conn, err := connect(t.Context(), strings.ToUpper(home))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	security, err := windows.GetSecurityInfo(windows.Handle(conn.(interface{ Fd() uintptr }).Fd()), windows.SE_KERNEL_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		t.Fatal(err)
	}
	token, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		t.Fatal(err)
	}
	if rights := security.String(); strings.Count(rights, "(") != 1 || !strings.HasSuffix(rights, token.User.Sid.String()+")") {
		t.Errorf("rights of the pipe: %s", rights)
	}
}

// TestPipeTakenByAnotherUser: commands do not talk to it, and the peer starts all the same.
func TestPipeTakenByAnotherUser(t *testing.T) {
	home := t.TempDir()
	l, err := Listen(home)
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	var failure *Failure
	if _, err := Dial(t.Context(), home); !errors.As(err, &failure) || failure.Kind != controlv1.Kind_KIND_NOT_SET_UP {
		t.Errorf("with the peer stopped: %v", err)
	}
	foreign, err := winio.ListenPipe(l.Addr().String(), &winio.PipeConfig{SecurityDescriptor: "O:BAD:(A;;GA;;;WD)"})
	if errors.Is(err, windows.ERROR_INVALID_OWNER) {
		t.Skip("only an administrator can give a pipe another owner")
	} else if err != nil {
		t.Fatal(err)
	}
	acceptAll(t, foreign)
	if _, err := connect(t.Context(), home); err == nil {
		t.Error("a command connected to the pipe of another user")
	}
	if l, err = Listen(home); err != nil {
		t.Fatal(err)
	}
	acceptAll(t, l)
	conn, err := connect(t.Context(), home)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
