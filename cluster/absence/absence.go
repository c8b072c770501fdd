// Package absence tells people, in the log, of others that cannot be reached: once
// when one goes, once when it is back, and now and then meanwhile. Connections are
// tried many times a second, several at once, and each attempt says nothing new.
package absence

import (
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"
)

// sayAgain is how long an absence lasts before it is told of again.
const sayAgain = time.Minute

// Log tells of a kind of others. It is safe for concurrent use.
type Log struct {
	logger *slog.Logger
	kind   string // "node", "region"
	key    string // log key for the name; "node" and "region" identify the local node

	mu   sync.Mutex
	away map[string]*absence
}

// absence is somebody who cannot be reached.
type absence struct {
	since, said time.Time
	attempts    int
}

// New makes a Log of others of a kind, such as "node".
func New(logger *slog.Logger, kind string) *Log {
	key := "remote_" + kind
	if kind == "node" {
		key = "peer_node"
	}
	return &Log{logger: logger, kind: kind, key: key, away: map[string]*absence{}}
}

// Failed says that an attempt to reach somebody has failed.
func (l *Log) Failed(name string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	a := l.away[name]
	if a == nil {
		l.away[name] = &absence{since: now, said: now, attempts: 1}
		l.logger.Warn("cannot reach a "+l.kind, l.key, name, "error", Reason(err))
		return
	}
	a.attempts++
	if now.Sub(a.said) >= sayAgain {
		a.said = now
		l.logger.Warn("still cannot reach a "+l.kind, l.key, name, "for", now.Sub(a.since).Round(time.Second), "attempts", a.attempts, "error", Reason(err))
	}
}

// Reached says that somebody is there.
func (l *Log) Reached(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.away[name]; a != nil {
		delete(l.away, name)
		l.logger.Info("reached a "+l.kind+" again", l.key, name, "after", time.Since(a.since).Round(time.Millisecond), "attempts", a.attempts)
	}
}

// Away reports whether somebody could not be reached when that was tried last.
func (l *Log) Away(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.away[name] != nil
}

// Reason is what an error comes down to for people: gRPC wraps the words of the
// network in its own, once or twice, and quotes them.
func Reason(err error) string {
	text := err.Error()
	for {
		_, inner, ok := strings.Cut(text, "desc = ")
		if !ok {
			break
		}
		if quoted, err := strconv.QuotedPrefix(inner); err == nil {
			inner, _ = strconv.Unquote(quoted)
		}
		text = inner
	}
	return strings.TrimPrefix(text, "transport: Error while dialing: ")
}
