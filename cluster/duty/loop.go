package duty

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for d, and reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool { return Wait(ctx, d, nil) }

// Wait is Sleep, but ends early when it receives from wake, which may be nil.
func Wait(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Signal wakes the receiver of a buffered channel. It never blocks: pending signals are merged.
func Signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Backoff is a delay that doubles from Min to Max. Jitter shortens each delay by up to a quarter,
// so Max is a bound that timeouts can rely on. It is not safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration

	retries int
}

// Delay returns the delay that follows a number of earlier retries.
func (b Backoff) Delay(retries int) time.Duration {
	d := b.Max
	if b.Min <= b.Max>>retries {
		d = b.Min << retries
	}
	return d - rand.N(d/4+1)
}

// Next returns the next delay.
func (b *Backoff) Next() time.Duration {
	b.retries++
	return b.Delay(b.retries - 1)
}

// Sleep waits for the next delay, and reports whether ctx is still live.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset starts again at Min.
func (b *Backoff) Reset() { b.retries = 0 }
