package link

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	grpcpeer "google.golang.org/grpc/peer"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// gRPC's keepalive takes 13 s to notice a silent node, and cannot be made faster, so the sender pings.
// A ping may queue behind batches on a slow link. While batches are in flight, the receiver therefore
// also sends heartbeats, for as long as any data arrives.
const (
	heartbeatEvery   = time.Second
	missedHeartbeats = 3
	// pingsHeader marks the stream of a sender that pings. 1.0.0 looks for it.
	pingsHeader = "roundtable-pings"
)

// watch returns an error when the peer falls silent with batches in flight, and nil when ctx ends.
func (s *session) watch(ctx context.Context, tasks *sync.WaitGroup) error {
	tick := time.NewTimer(heartbeatEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			tick.Reset(heartbeatEvery)
			if err := s.expectHeartbeat(); err != nil {
				return err
			}
		case <-s.suspected:
		case <-ctx.Done():
			return nil
		}
		if due, large := s.beginPing(); due {
			tasks.Go(func() {
				if err := s.ping(ctx, large); err != nil {
					s.cancel(err)
				}
			})
		}
	}
}

// beginPing reports whether a ping is due: in every interval, or in every second one on an idle connection.
func (s *session) beginPing() (due, large bool) {
	l := s.lane.link
	l.mu.Lock()
	defer l.mu.Unlock()
	due = !s.pinging && (s.suspect || len(s.flights) > 0 || s.quiet > 1)
	s.pinging = s.pinging || due
	return due, s.suspect
}

func (s *session) markActiveLocked() { s.heard, s.quiet, s.missed = time.Now(), 0, 0 }

// expectHeartbeat counts an interval. The last connection is kept however silent it is: it may
// recover sooner than a new one could be made.
func (s *session) expectHeartbeat() error {
	l := s.lane.link
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(s.refused, func(_ uint64, at time.Time) bool { return time.Since(at) > avoidFor })
	if s.watched && len(s.flights) == 0 {
		s.watched = false
		loop.Signal(s.wake)
	}
	if s.quiet++; s.quiet == 1 || !s.pinging {
		return nil
	}
	if s.missed++; s.missed == 1 && !s.suspect {
		// If the path drops large packets, the other connections would stall too, one after the other.
		l.suspectLocked(s)
	}
	// The interval in which the ping was sent counts too.
	if s.watched && s.missed+1 >= s.patience && slices.ContainsFunc(l.mu.sessions, func(other *session) bool { return other.missed == 0 }) {
		return fmt.Errorf("link: node %s has been silent for %v", s.peer.Node, time.Since(s.heard).Round(time.Second))
	}
	return nil
}

// arriving returns a function that reports whether a stream's sender is due a heartbeat.
func arriving(ctx context.Context) func() bool {
	var meter *transport.Meter
	if p, ok := grpcpeer.FromContext(ctx); ok {
		meter = transport.MeterOf(p.LocalAddr)
	}
	return meter.Progress()
}

// sendHeartbeats calls beat every interval while the newest value from wanted is true, until wanted is closed.
func sendHeartbeats(wanted <-chan bool, beat func()) {
	var due <-chan time.Time
	for {
		select {
		case on, open := <-wanted:
			if !open {
				return
			}
			if due = nil; !on {
				continue
			}
		case <-due:
			beat()
		}
		due = time.After(heartbeatEvery)
	}
}
