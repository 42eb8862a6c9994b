package service

import (
	"os"
	"sync"
)

const (
	logName = "gotong.log"
	// olderLog ends the name of the one older log that is kept.
	olderLog = ".1"
	// maxLogBytes bounds each of the two.
	maxLogBytes = 4 << 20
)

// logFile is a log of bounded size. It is open only during a write, so the user can
// delete it.
type logFile struct {
	mu   sync.Mutex
	path string
}

// Write implements io.Writer. It never fails: a full disk must not end the peer.
func (l *logFile) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	mode := os.O_APPEND
	if info, err := os.Stat(l.path); err == nil && info.Size()+int64(len(p)) > maxLogBytes {
		_ = os.Rename(l.path, l.path+olderLog) // if a viewer prevents that, the file starts over
		mode = os.O_TRUNC
	}
	if f, err := os.OpenFile(l.path, os.O_CREATE|os.O_WRONLY|mode, 0o600); err == nil {
		_, _ = f.Write(p)
		_ = f.Close()
	}
	return len(p), nil
}
