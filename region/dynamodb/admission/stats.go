package admission

import "time"

// ExhaustedFor is how long a resource counts as exhausted after a rejection. It spans a scrape interval.
const ExhaustedFor = time.Minute

type counters struct {
	rejected     int64
	lastRejected time.Time
	waited       time.Duration
}

func (c *Controller) rejectLocked(g gate) error {
	c.counters[g].rejected++
	c.counters[g].lastRejected = time.Now()
	return Rejection(g.resource())
}

// Stats describes the requests that needed one resource.
type Stats struct {
	Waiting, Rejected int64
	// Waited is the total time spent in queues.
	Waited time.Duration
	// Exhausted says that a request was rejected within ExhaustedFor, or that writes wait for storage.
	Exhausted bool
}

// Stats returns the statistics of CPU or Storage.
func (c *Controller) Stats(r Resource) (s Stats) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for g := range gates {
		if g.resource() != r {
			continue
		}
		for t := range c.backlog {
			s.Waiting += int64(len(t.queues[g].waiters))
		}
		n := c.counters[g]
		s.Rejected += n.rejected
		s.Waited += n.waited
		s.Exhausted = s.Exhausted || time.Since(n.lastRejected) < ExhaustedFor || g == writeGate && s.Waiting > 0
	}
	return s
}
