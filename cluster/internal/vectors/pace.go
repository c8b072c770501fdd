package vectors

import (
	"sync"
	"time"
)

const (
	// busyRate is the number of requests per second that makes a node busy, as for jobs.
	busyRate    = 20
	sampleEvery = 500 * time.Millisecond
	// slowdown is the inverse of the share of time that all backfills get together on a busy node.
	slowdown = 4
	// maxCharge caps the cost of one step. A longer one was mostly waiting.
	maxCharge = 250 * time.Millisecond
)

// pacer slows backfills down while the node has clients.
type pacer struct {
	count func() uint64

	mu      sync.Mutex
	sampled time.Time
	counted uint64
	busy    bool
	// paidAt is when the work so far is paid for.
	paidAt time.Time
}

// charge accounts for a step that has just ended, and returns when the next may begin.
func (p *pacer) charge(work time.Duration) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if elapsed := now.Sub(p.sampled); elapsed >= sampleEvery {
		count := p.count()
		// An old sample says nothing of the present, so a small backfill is never slowed down.
		p.busy = elapsed < 10*sampleEvery && float64(count-p.counted) >= busyRate*elapsed.Seconds()
		p.sampled, p.counted = now, count
	}
	if !p.busy {
		return now
	}
	work = min(work, maxCharge)
	p.paidAt = now.Add(max(p.paidAt.Sub(now), -work) + slowdown*work)
	return p.paidAt
}
