package link

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
)

// gRPC's keepalive takes 13 s to notice a silent node, and cannot be made faster. While batches are in
// flight, the receiver therefore sends heartbeats. They travel against the data, so a slow link does
// not delay them. An idle connection has none.
const (
	heartbeatEvery   = time.Second
	missedHeartbeats = 3
)

// watch returns an error when the peer falls silent with batches in flight, and nil when ctx ends.
func (s *session) watch(ctx context.Context) error {
	for {
		select {
		case <-s.busy:
		case <-ctx.Done():
			return nil
		}
		for watched := true; watched; {
			if !duty.Sleep(ctx, heartbeatEvery) {
				return nil
			}
			var err error
			if watched, err = s.expectHeartbeat(); err != nil {
				return err
			}
		}
	}
}

// expectHeartbeat counts an interval, and reports whether more are to be counted. The last
// connection is kept however silent it is: it may recover sooner than a new one could be made.
func (s *session) expectHeartbeat() (watched bool, err error) {
	l := s.lane.link
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(s.flights) == 0 {
		s.watched = false
		duty.Signal(s.wake)
		return false, nil
	}
	s.missed++
	if s.missed >= s.patience && slices.ContainsFunc(l.mu.sessions, func(other *session) bool { return other.missed <= 1 }) {
		return true, fmt.Errorf("link: node %s has been silent for %v", s.peer.Node, time.Duration(s.missed)*heartbeatEvery)
	}
	return true, nil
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
