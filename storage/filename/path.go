// Package filename translates paths and names between snapshots and the systems that
// make and restore them. Most of it is independent of the system on which it runs, since
// a snapshot of one system is read on all.
package filename

import (
	"path"
	"path/filepath"
	"runtime"
	"strings"
)

// shares is the directory of a snapshot with the network shares of Windows.
const shares = "/UNC"

// CutVolume splits an absolute path of Windows into the directory that stands for its
// drive or share in a snapshot, and the rest with forward slashes: `c:\Users` gives "/C"
// and "/Users", `\\NAS\photos` gives "/UNC/nas/photos" and "". For any other path the
// volume is empty and the rest is the path.
func CutVolume(p string) (volume, rest string) {
	slashed := strings.ReplaceAll(p, `\`, "/")
	network := strings.HasPrefix(p, `\\`) || runtime.GOOS == "windows" && strings.HasPrefix(slashed, "//")
	if network {
		slashed = slashed[2:]
		if long, ok := strings.CutPrefix(slashed, "?/"); ok {
			if slashed, network = strings.CutPrefix(long, "UNC/"); !network && !hasDrive(long) {
				slashed, network = "?/"+long, true // a volume without a letter
			}
		}
	}
	if !network && hasDrive(slashed) {
		return "/" + strings.ToUpper(slashed[:1]), slashed[2:]
	}
	if names := strings.SplitN(slashed, "/", 3); network && len(names) > 1 && names[0] != "" && names[1] != "" {
		share := names[0] + "/" + names[1]
		return shares + "/" + strings.ToLower(share), slashed[len(share):]
	}
	return "", p
}

func hasDrive(slashed string) bool {
	return len(slashed) >= 2 && 'a' <= slashed[0]|0x20 && slashed[0]|0x20 <= 'z' && slashed[1] == ':' && (len(slashed) == 2 || slashed[2] == '/')
}

// IsWindows reports whether a path is an absolute one of Windows.
func IsWindows(p string) bool {
	volume, _ := CutVolume(p)
	return volume != ""
}

// InTree returns where a path of any system is in a snapshot: clean, and from "/".
// `C:\Users\Me` is "/C/Users/Me". A path that has this form already is returned as it is.
func InTree(p string) string {
	volume, rest := CutVolume(p)
	if !strings.HasPrefix(rest, "/") { // else backslashes are in names of another system
		rest = filepath.ToSlash(rest)
	}
	return path.Join(volume, path.Clean("/"+rest))
}

// OnWindows is the reverse of InTree for Windows. It returns false for a path that is
// on no drive or share, such as "/".
func OnWindows(at string) (string, bool) {
	if share, ok := strings.CutPrefix(at, shares+"/"); ok {
		if strings.Count(share, "/") == 1 {
			share += "/"
		}
		return `\\` + strings.ReplaceAll(share, "/", `\`), strings.Contains(share, "/")
	}
	drive, rest, _ := strings.Cut(strings.TrimPrefix(at, "/"), "/")
	return drive + `:\` + strings.ReplaceAll(rest, "/", `\`), len(drive) == 1 && hasDrive(drive+":")
}

// IsWithin reports whether a path is a directory or below it. Both can be of any system.
// Letter case counts unless one of them is of Windows, or this system ignores it.
func IsWithin(p, dir string) bool {
	anyCase := Local.AnyCase || IsWindows(p) || IsWindows(dir)
	rules := Rules{AnyCase: anyCase, AnyAccents: Local.AnyAccents}
	return strings.HasPrefix(rules.Key(InTree(p))+"/", strings.TrimSuffix(rules.Key(InTree(dir)), "/")+"/")
}

// Same reports whether two paths mean the same, by the rules of IsWithin.
func Same(a, b string) bool { return IsWithin(a, b) && IsWithin(b, a) }
