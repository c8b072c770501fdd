package job

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

// busyFor is how long one report of a busy node throttles jobs.
const busyFor = 3 * probeInterval

// budget charges jobs to the node's budget for background work. While jobs run, their coordinator
// notifies all nodes that the region has clients.
type budget struct {
	node      *background.Budget
	requests  func() uint64
	throttled atomic.Int64 // nanoseconds

	mu      sync.Mutex
	sampled time.Time
	count   uint64 // requests when last sampled
	busy    bool
}

// observe records whether the region is busy, and reports whether this node is.
func (b *budget) observe(regionBusy bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if elapsed := now.Sub(b.sampled); b.requests != nil && elapsed >= probeInterval/2 {
		count := b.requests()
		b.busy = float64(count-b.count) >= background.BusyRate*elapsed.Seconds()
		b.count, b.sampled = count, now
	}
	if b.busy || regionBusy {
		b.node.NoteBusy(busyFor)
	}
	return b.busy
}

// pacer measures the work of one hook or attempt.
type pacer struct {
	budget *budget
	mu     sync.Mutex
	resume time.Time // the end of the latest pause
}

type pacerKey struct{}

func (b *budget) attach(ctx context.Context) (context.Context, *pacer) {
	p := &pacer{budget: b, resume: time.Now()}
	return context.WithValue(ctx, pacerKey{}, p), p
}

// silence is the time since the last call of Pace returned.
func (p *pacer) silence() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.resume)
}

// untilSilent returns a context that ends once the silence reaches a limit. The caller must call stop.
func (p *pacer) untilSilent(ctx context.Context, limit time.Duration) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for loop.Sleep(ctx, limit-p.silence()) {
			if p.silence() >= limit {
				cancel(fmt.Errorf("no progress for %v: %w", limit, context.DeadlineExceeded))
				return
			}
		}
	})
	return ctx, func() { cancel(nil); watcher.Wait() }
}

// Pace pauses as long as the node's budget requires, and shows that the hook is not stuck. Hooks
// call it every few milliseconds of work, from any goroutine. It returns an error if ctx has
// ended, and does nothing else outside a job.
func Pace(ctx context.Context) error {
	p, ok := ctx.Value(pacerKey{}).(*pacer)
	if !ok {
		return ctx.Err()
	}
	p.mu.Lock()
	now := time.Now()
	if work := now.Sub(p.resume); work > 0 {
		p.resume = now.Add(p.budget.node.Charge(background.Jobs, min(work, background.LocalSlice), 0))
	}
	pause := p.resume.Sub(now)
	p.mu.Unlock()
	if pause <= 0 {
		return ctx.Err()
	}
	p.budget.throttled.Add(int64(pause))
	timer := trace.Begin(ctx, trace.Pace)
	loop.Sleep(ctx, pause)
	timer.End(nil)
	return context.Cause(ctx)
}

// start returns Pace for work that this node does for a job outside its hooks.
func (b *budget) start(ctx context.Context) (pause func() error) {
	ctx, _ = b.attach(ctx)
	return func() error { return Pace(ctx) }
}
