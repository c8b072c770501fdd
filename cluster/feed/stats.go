package feed

import (
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/share"
)

// kind is a handler with its counters.
type kind struct {
	Handler
	memory *share.Pool

	records, failures, gaps atomic.Uint64
}

// Stats describes this node's deliveries for one kind of consumer.
type Stats struct {
	// Sinks counts the pairs of consumer and partition, and Failing those whose last attempt failed.
	Sinks, Failing int
	BacklogBytes   int64
	// Lag is the age of the oldest committed resolved time.
	Lag time.Duration
	// Records, Failures and Gaps count since the process started.
	Records, Failures, Gaps uint64
}

// Stats returns the statistics of each kind that has a handler.
func (r *Runner) Stats() map[string]Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string]Stats{}
	for name, k := range r.mu.kinds {
		all[name] = Stats{Records: k.records.Load(), Failures: k.failures.Load(), Gaps: k.gaps.Load()}
	}
	for _, w := range r.scheduler.Workers() {
		s, c, err := w.current()
		if err != nil {
			continue
		}
		stats := all[kindOf(w.name)]
		if stats.Sinks++; w.failing.Load() {
			stats.Failing++
		}
		stats.BacklogBytes += s.Backlog(c)
		if w.kind.Linger == 0 {
			stats.Lag = max(stats.Lag, w.node.Now().Sub(time.UnixMilli(c.Resolved)))
		}
		all[kindOf(w.name)] = stats
	}
	return all
}
