package job

import (
	"sync"
	"time"
)

// KindStats is one node's view of a kind. Only the coordinator counts jobs, so the sum over the
// nodes is the region's.
type KindStats struct {
	// Active counts unfinished jobs, and Retrying those among them that show an error.
	Active, Retrying int64
	// The rest are totals since the node started.
	Succeeded, Failed, Canceled, Steps, Retries int64
	// LastFailure is when a job last failed, by this machine's clock.
	LastFailure time.Time
}

// Stats is the source of a node's job metrics.
type Stats struct {
	Kinds map[string]KindStats
	// Throttled is how long hooks have waited in Pace.
	Throttled time.Duration
}

type counters struct {
	mu    sync.Mutex
	kinds map[string]KindStats
}

func (c *counters) update(kind string, change func(*KindStats)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kinds == nil {
		c.kinds = map[string]KindStats{}
	}
	s := c.kinds[kind]
	change(&s)
	c.kinds[kind] = s
}

func (s *KindStats) countOutcome(state State) {
	switch state {
	case Succeeded:
		s.Succeeded++
	case Failed:
		s.Failed++
		s.LastFailure = time.Now()
	case Canceled:
		s.Canceled++
	}
}

// Stats reads only memory.
func (m *Manager) Stats() Stats {
	stats := Stats{Kinds: map[string]KindStats{}, Throttled: time.Duration(m.budget.throttled.Load())}
	m.counters.mu.Lock()
	for name := range m.kinds {
		stats.Kinds[name] = m.counters.kinds[name]
	}
	m.counters.mu.Unlock()
	if c := m.coordinator.Load(); c != nil {
		for _, d := range c.drivers.All() {
			var j jobRecord
			d.fill(&j)
			s := stats.Kinds[d.kind]
			if s.Active++; j.Retrying != "" {
				s.Retrying++
			}
			stats.Kinds[d.kind] = s
		}
	}
	return stats
}
