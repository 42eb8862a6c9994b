package service

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"gotong/configs"
)

func systemdUnit(user bool) (Unit, error) {
	const name = "gotong.service"
	systemctl := func(words ...string) []string {
		if user {
			return append([]string{"systemctl", "--user"}, words...)
		}
		return append([]string{"systemctl"}, words...)
	}
	path, remark, log := filepath.Join(SystemUnits, name), "", "journalctl -u gotong"
	if user {
		dir, err := os.UserConfigDir()
		if err != nil {
			return Unit{}, err
		}
		path = filepath.Join(dir, "systemd", "user", name)
		log = "journalctl --user -u gotong"
		remark = "It runs while you are logged in; to keep it running always: loginctl enable-linger"
	}
	return Unit{
		Path: path, Remark: remark, Log: log,
		Active: systemctl("is-active", "--quiet", name),
		Start:  [][]string{systemctl("daemon-reload"), systemctl("enable", "--now", name)},
		Again:  [][]string{systemctl("daemon-reload"), systemctl("enable", name), systemctl("restart", name)},
		Stop:   [][]string{systemctl("disable", "--now", name), {"rm", path}, systemctl("daemon-reload")},
		Text:   func(program, home string) (string, string, error) { return systemdText(program, home, user) },
	}, nil
}

// systemdText is configs.Unit for this program and home.
func systemdText(program, home string, user bool) (text, named string, err error) {
	named = "--home " + systemdQuote(home, true)
	_, text, _ = strings.Cut(configs.Unit, "[Unit]\n") // without the comment on how to copy it
	text = strings.ReplaceAll(text, configs.UnitProgram, systemdQuote(program, false)+" "+named)
	if !user {
		// The files of a home belong to its owner, and a peer needs no more rights.
		owner, err := fileOwner(home)
		if err != nil {
			return "", "", err
		}
		if owner != 0 {
			text = strings.Replace(text, "[Service]\n", fmt.Sprintf("[Service]\nUser=%d\n", owner), 1)
		}
		text = strings.Replace(text, "WantedBy=default.target", "WantedBy=multi-user.target", 1)
	}
	return "# " + mark + ", which writes it again; gotong service uninstall removes it.\n[Unit]\n" + text, named, nil
}

// systemdQuote quotes a word of a command line in a unit. Variables are replaced in
// arguments, but not in the path of the program.
func systemdQuote(word string, argument bool) string {
	replace := []string{`\`, `\\`, `"`, `\"`, "%", "%%"}
	if argument {
		replace = append(replace, "$", "$$")
	}
	return `"` + strings.NewReplacer(replace...).Replace(word) + `"`
}
