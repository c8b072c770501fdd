package group

import (
	"sync"
	"time"
)

// Each of Raft's messages is logged at most logBurst times in logWindow.
const (
	logBurst  = 50
	logWindow = 10 * time.Second
)

// LogLimiter limits the Raft log lines of all groups that share it. When a node fails, each of
// hundreds of groups reports every failed request and election. The zero value is ready to use.
type LogLimiter struct {
	mu sync.Mutex
	// windows is bounded, because Raft's messages are constants.
	windows map[string]logCount
}

type logCount struct {
	start time.Time
	lines int
}

// allow reports whether a message may be logged. With the first line of a window, it also returns how
// many the previous one suppressed.
func (l *LogLimiter) allow(msg string) (ok bool, suppressed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.windows == nil {
		l.windows = map[string]logCount{}
	}
	w := l.windows[msg]
	if time.Since(w.start) >= logWindow {
		suppressed = max(0, w.lines-logBurst)
		w = logCount{start: time.Now()}
	}
	w.lines++
	l.windows[msg] = w
	return w.lines <= logBurst, suppressed
}
