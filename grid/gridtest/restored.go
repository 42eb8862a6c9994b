package gridtest

import (
	"path/filepath"

	"gotong/storage/filename"
)

// RestoredPath returns where a restore into target puts the directory source, or a name
// below it. The drive C: becomes the directory C.
func RestoredPath(target, source string, name ...string) string {
	return filepath.Join(target, filename.InTree(source), filepath.Join(name...))
}
