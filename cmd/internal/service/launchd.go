package service

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

func launchAgent() (Unit, error) {
	dir, err := os.UserHomeDir()
	if err != nil {
		return Unit{}, err
	}
	path := filepath.Join(dir, "Library", "LaunchAgents", agentLabel+".plist")
	log := filepath.Join(dir, "Library", "Logs", logName)
	domain := "gui/" + strconv.Itoa(os.Getuid())
	start, end := []string{"launchctl", "bootstrap", domain, path}, []string{"launchctl", "bootout", domain + "/" + agentLabel}
	return Unit{
		Path: path, Remark: "It runs while you are logged in", Log: log, Lingers: true, running: "state = running",
		Active: []string{"launchctl", "print", domain + "/" + agentLabel},
		Start:  [][]string{start},
		Again:  [][]string{end, start},
		Stop:   [][]string{end, {"rm", path}},
		Remove: [][]string{{"rm", path}},
		Text:   func(program, home string) (string, string, error) { return agentText(program, home, log) },
	}, nil
}

const agentLabel = "gotong"

func agentText(program, home, log string) (text, named string, err error) {
	named = xmlString(home)
	return `<?xml version="1.0" encoding="UTF-8"?><!-- ` + mark + `, which writes it again; gotong service uninstall removes it. -->
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<plist version="1.0">
<dict>
	<key>Label</key>
	` + xmlString(agentLabel) + `
	<key>ProgramArguments</key>
	<array>
		` + xmlString(program) + `
		<string>--home</string>
		` + named + `
		<string>up</string>
	</array>
	<key>StandardErrorPath</key>
	` + xmlString(log) + `
	<key>RunAtLoad</key>
	<true/>
	<key>KeepAlive</key>
	<dict>
		<key>SuccessfulExit</key>
		<false/>
	</dict>
	<key>ThrottleInterval</key>
	<integer>30</integer>
	<key>Nice</key>
	<integer>5</integer>
</dict>
</plist>
`, named, nil
}

func xmlString(text string) string {
	var b strings.Builder
	b.WriteString("<string>")
	_ = xml.EscapeText(&b, []byte(text)) // to memory: cannot fail
	return b.String() + "</string>"
}
