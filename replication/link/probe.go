package link

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	pb "github.com/roundtabledb/roundtable/proto/replication"
)

const probeTimeout = 30 * time.Second

// AliveSince reports whether a connected process has responded to a probe sent at or after a time.
// Up cannot tell, because a dead connection takes seconds to time out. If necessary, AliveSince probes
// all connections and waits until ctx ends. A later response serves the next call.
func (l *Link) AliveSince(ctx context.Context, since time.Time) bool {
	for retry := (loop.Backoff{Min: time.Millisecond, Max: 20 * time.Millisecond}); l.Up(); {
		if l.aliveOrProbe(since) {
			return true
		}
		if !retry.Sleep(ctx) {
			break
		}
	}
	return false
}

func (l *Link) aliveOrProbe(since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.alive.Before(since) {
		return true
	}
	for _, s := range l.mu.sessions {
		if !s.probing {
			s.probing = true
			l.done.Go(func() { l.probe(s) }) // the session's lane keeps Close waiting
		}
	}
	return false
}

// probe asks for the time, which is the cheapest request.
func (l *Link) probe(s *session) {
	ctx, cancel := context.WithTimeout(l.ctx, probeTimeout)
	defer cancel()
	sent := time.Now()
	reply, err := pb.NewClockClient(s.conn).Time(ctx, &pb.TimeRequest{Hello: s.self})
	responded := err == nil && reply.GetHello().GetProcess() == s.peer.Process
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.probing = false; responded && sent.After(l.mu.alive) {
		l.mu.alive = sent
	}
}
