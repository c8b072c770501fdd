package admission

import (
	"context"
	"errors"
	"time"
)

// A client that times out closes its connection, and a new one costs the node as much as a request. So while many
// requests of a table time out, the connections that replace theirs get only a short part of the queue. Their other
// requests are rejected at once, and they stay open. Older connections have not timed out, and wait as before.
const (
	// An interval is bad if it has a timeout for each CPU, and at least two. Shedding begins after shedAfter of those, which
	// the backlog of a burst or a failover does not last. It ends shedFor after the last one, or the last rejection.
	shedAfter = 35
	shedFor   = 3 * time.Second
	// A client is impatient after impatientAfter timeouts, since any client may cancel a request.
	impatientAfter = 3
	// reconnectWithin is how soon after a timeout a client's new connection counts as a replacement.
	reconnectWithin = time.Second
	// maxImpatient bounds the clients that a table remembers. Further ones only wait.
	maxImpatient = 4096

	// The replacements' part of the queue is a time of the table's throughput. It shrinks in a bad interval, and doubles
	// in ten seconds of others. So clients that would no longer time out are soon not rejected either.
	firstShedQueue, minShedQueue     = 100 * time.Millisecond, 25 * time.Millisecond
	shedQueueShrink, shedQueueGrowth = 0.7, 1.007
	minShedWaiters                   = 8
)

// Client identifies the sender of a request.
type Client struct{ Address, AccessKey string }

// shedding is a table's memory of the clients that time out. It has only clients with an authorized request.
type shedding struct {
	clients map[Client]timeouts
	// recent counts the timeouts of the current interval.
	recent, badIntervals int
	// queue is 0 until the shedding begins.
	queue, until time.Duration
	rejected     bool
}

// timeouts are those of one client.
type timeouts struct {
	count       int
	first, last time.Time
}

// noteTimeoutLocked records a request whose client has gone.
func (c *Controller) noteTimeoutLocked(ctx context.Context, t *table, client Client) {
	if c.sampleUntil <= c.now || errors.Is(ctx.Err(), context.DeadlineExceeded) { // the deadline is the server's
		return
	}
	s, now := &t.shedding, time.Now()
	if s.clients == nil {
		s.clients, s.until = map[Client]timeouts{}, c.now+shedFor
	}
	s.recent++
	own, known := s.clients[client]
	if own.count < impatientAfter && now.Sub(own.last) > shedFor {
		own = timeouts{first: now}
	}
	if known || len(s.clients) < maxImpatient {
		s.clients[client] = timeouts{own.count + 1, own.first, now}
	}
}

// adjust ends an interval, and reports whether the table sheds.
func (s *shedding) adjust(now time.Duration, cpus int) bool {
	switch {
	case s.recent >= max(2, cpus):
		s.until = now + shedFor
		if s.badIntervals++; s.badIntervals == shedAfter {
			s.queue = firstShedQueue
		} else if s.queue > 0 {
			s.queue = max(minShedQueue, time.Duration(float64(s.queue)*shedQueueShrink))
		}
	case s.until <= now:
		*s = shedding{}
	default:
		s.queue = min(time.Duration(float64(s.queue)*shedQueueGrowth), defaultMaxWait)
	}
	s.recent = 0
	return s.queue > 0
}

// isReplacementLocked reports whether a request's connection was opened while its client timed out on a table that sheds.
func (c *Controller) isReplacementLocked(ctx context.Context, t *table, client Client) bool {
	if t.shedding.queue == 0 {
		return false
	}
	own := t.shedding.clients[client]
	if own.count < impatientAfter {
		return false
	}
	connected := c.opts.Connected(ctx)
	return connected.After(own.first) && connected.Sub(own.last) <= reconnectWithin
}

// MayShed reports whether Shed can be true for any request. It takes no lock.
func (c *Controller) MayShed() bool { return c.sheds.Load() }

// Shed reports whether to reject an authenticated request for lack of CPU time, before it is parsed and authorized.
// That is so only for a client whose authorized requests for the table have timed out.
func (c *Controller) Shed(ctx context.Context, tableID string, client Client) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tables[tableID]
	if t == nil || float64(t.queuedReplacements) < max(minShedWaiters, t.completed.perSecond*t.shedding.queue.Seconds()) ||
		!c.isReplacementLocked(ctx, t, client) {
		return false
	}
	if !t.shedding.rejected {
		t.queues[requestGate].newest = 0 // the oldest requests will be in time again
	}
	t.shedding.rejected, t.shedding.until = true, c.now+shedFor
	_ = c.rejectLocked(requestGate)
	return true
}
