package host

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Bandwidth limits the snapshot traffic of the hosts that share it, in each direction. The zero
// value has no limit. It is safe for concurrent use.
type Bandwidth struct{ out, in pacer }

// NewBandwidth returns a limit in bytes a second. 0 is no limit.
func NewBandwidth(bytesPerSecond int64) *Bandwidth {
	return &Bandwidth{out: pacer{rate: bytesPerSecond}, in: pacer{rate: bytesPerSecond}}
}

// pacerBurst is how much unused time a pacer makes up for.
const pacerBurst = 100 * time.Millisecond

// pacer spaces out chunks in the order in which they arrive.
type pacer struct {
	rate int64
	mu   sync.Mutex
	// free is when the chunks admitted so far are paid for.
	free time.Time
}

// wait returns when a chunk may pass. It waits for the earlier chunks, not for this one.
func (p *pacer) wait(ctx context.Context, bytes int) error {
	if p.rate <= 0 {
		return nil
	}
	p.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-pacerBurst); p.free.Before(earliest) {
		p.free = earliest
	}
	delay := p.free.Sub(now)
	p.free = p.free.Add(time.Duration(bytes) * time.Second / time.Duration(p.rate))
	p.mu.Unlock()
	if delay <= 0 {
		return nil
	}
	loop.Sleep(ctx, delay)
	return context.Cause(ctx)
}
