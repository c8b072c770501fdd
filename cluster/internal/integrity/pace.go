package integrity

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
)

const (
	// slowdown is the inverse of the share of one processor that a node's checks get together.
	slowdown = 10
	// maxCharge caps the cost of one piece of work. A longer one was mostly waiting.
	maxCharge = 50 * time.Millisecond
)

// pacer divides one budget of working time among the scrub and all hashes. It counts elapsed time, so
// the checks slow down further when the processors or the disk are busy.
type pacer struct {
	mu sync.Mutex
	// paidAt is when the work so far is paid for.
	paidAt time.Time
}

// start returns a function for one goroutine to call between short pieces of work.
func (p *pacer) start(ctx context.Context) (pause func() error) {
	resumed := time.Now()
	return func() error {
		if rest := p.charge(min(time.Since(resumed), maxCharge)); rest > 0 {
			duty.Sleep(ctx, rest)
		}
		resumed = time.Now()
		return context.Cause(ctx)
	}
}

// charge returns how long to rest after a piece of work.
func (p *pacer) charge(work time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	rest := max(p.paidAt.Sub(now), -work) + slowdown*work
	p.paidAt = now.Add(rest)
	return rest
}
