package transport

import (
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"
)

// outageLogInterval is the interval between warnings about a peer that stays unreachable.
const outageLogInterval = time.Minute

// OutageLog logs unreachable peers of one kind: once when a peer becomes unreachable, periodically while it stays
// so, and once when it is reachable again. Connections are retried many times a second, several at once, so logging
// each attempt would only repeat the same error. It is safe for concurrent use.
type OutageLog struct {
	logger *slog.Logger
	kind   string // "node", "region"
	key    string // log key for the name; "node" and "region" identify the local node

	mu      sync.Mutex
	outages map[string]*outage
}

// outage is the state of one unreachable peer.
type outage struct {
	since, logged time.Time
	attempts      int
}

// NewOutageLog returns an OutageLog for one kind of peer, such as "node".
func NewOutageLog(logger *slog.Logger, kind string) *OutageLog {
	key := "remote_" + kind
	if kind == "node" {
		key = "peer_node"
	}
	return &OutageLog{logger: logger, kind: kind, key: key, outages: map[string]*outage{}}
}

// Failed records a failed attempt to reach a peer.
func (l *OutageLog) Failed(name string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	a := l.outages[name]
	if a == nil {
		l.outages[name] = &outage{since: now, logged: now, attempts: 1}
		l.logger.Warn("cannot reach a "+l.kind, l.key, name, "error", OutageReason(err))
		return
	}
	a.attempts++
	if now.Sub(a.logged) >= outageLogInterval {
		a.logged = now
		l.logger.Warn("still cannot reach a "+l.kind, l.key, name, "for", now.Sub(a.since).Round(time.Second), "attempts", a.attempts, "error", OutageReason(err))
	}
}

// Reached records that a peer is reachable.
func (l *OutageLog) Reached(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.outages[name]; a != nil {
		delete(l.outages, name)
		l.logger.Info("reached a "+l.kind+" again", l.key, name, "after", time.Since(a.since).Round(time.Millisecond), "attempts", a.attempts)
	}
}

// Unreachable reports whether the last attempt to reach a peer failed.
func (l *OutageLog) Unreachable(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outages[name] != nil
}

// OutageReason returns the underlying message of an error, for display. gRPC wraps and quotes the network's error
// message, once or twice.
func OutageReason(err error) string {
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
