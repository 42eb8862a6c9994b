package gridtest

import (
	"path/filepath"
	"strings"
)

// RestoredPath returns where a restore into target puts the directory source, or a name
// below it. The drive C: becomes the directory C.
func RestoredPath(target, source string, name ...string) string {
	drive := filepath.VolumeName(source)
	return filepath.Join(target, strings.TrimSuffix(drive, ":"), source[len(drive):], filepath.Join(name...))
}
