package host

import (
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// Among three voters, one answer confirms a read. The leader therefore asks only the voter that has
// answered fastest, and hedges by asking the others if that answer is late or useless. This decides
// who is asked, and never which answers count.
const (
	// hedgeAfter is the most that a stalled voter adds to a read. Slower links, such as those between
	// regions, are never relied on.
	hedgeAfter = 2 * time.Millisecond
	// latencyLasts is how often all voters are asked, to find the fastest again.
	latencyLasts = time.Second
)

// linkLatency is the duration of a link's last round, and at least hedgeAfter if that failed or is overdue.
type linkLatency struct {
	last     time.Duration
	measured time.Time
	// hedge runs during the rounds of a fast link.
	hedge *time.Timer
}

func (l *linkLatency) fast() bool { return !l.measured.IsZero() && l.last < hedgeAfter }

func (l *linkLatency) record(took time.Duration) {
	l.last, l.measured = took, time.Now()
	if l.hedge != nil {
		l.hedge.Stop()
	}
}

// soleLinkLocked returns the only link to ask about a group, or nil if all voters must be asked.
func (c *confirmer) soleLinkLocked(members []group.Member) (best *link) {
	voters, now := 0, time.Now()
	for _, m := range members {
		if !m.Voter || m.Peer.Node == c.self {
			continue
		}
		voters++
		l := c.mu.links[m.Peer.Node]
		if l == nil || !l.busy && now.Sub(l.latency.measured) > latencyLasts {
			return nil
		}
		if l.latency.fast() && (best == nil || l.latency.last < best.latency.last) {
			best = l
		}
	}
	votes := slices.ContainsFunc(members, func(m group.Member) bool { return m.Voter && m.Peer.Node == c.self })
	if voters != 2 || !votes {
		return nil
	}
	return best
}

// armHedgeLocked is called when a round starts.
func (c *confirmer) armHedgeLocked(l *link) {
	switch {
	case !l.latency.fast():
	case l.latency.hedge != nil:
		l.latency.hedge.Reset(hedgeAfter)
	default:
		l.latency.hedge = time.AfterFunc(hedgeAfter, func() {
			var e effects
			c.mu.Lock()
			if l.busy {
				c.measureLocked(l, hedgeAfter, &e)
			}
			c.mu.Unlock()
			c.carryOut(e)
		})
	}
}

// measureLocked records a link's latency. If it has become slow, the waiting reads stop relying on it.
func (c *confirmer) measureLocked(l *link, took time.Duration, e *effects) {
	wasFast := l.latency.fast()
	if l.latency.record(took); !wasFast || l.latency.fast() {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(c.mu.groups)) {
		if r := c.mu.groups[id]; len(r.waiting) > 0 {
			r.wanted = false
			c.askLocked(id, r, allVoters, e)
		}
	}
}

// audience says which voters askLocked asks.
type audience bool

const (
	fastestVoter audience = false
	allVoters    audience = true
)
