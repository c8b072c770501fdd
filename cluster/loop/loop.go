package loop

import (
	"context"
	"math"
	"math/bits"
	"math/rand/v2"
	"time"
)

// Forever is a wait that never times out.
const Forever time.Duration = math.MaxInt64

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

// Ticks yields after each interval until ctx ends. It drops the ticks that a slow loop misses.
func Ticks(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for receive(ctx, ticker.C) && yield() {
		}
	}
}

// Sleeps yields after each interval until ctx ends. Unlike that of Ticks, the interval begins when the loop's body ends.
func Sleeps(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return Pauses(ctx, func() time.Duration { return interval })
}

// Repeats is Sleeps, but also yields at once.
func Repeats(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return Wakeups(ctx, interval, func() <-chan struct{} { return nil })
}

// Pauses is Sleeps with an interval that varies.
func Pauses(ctx context.Context, next func() time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		for Sleep(ctx, next()) && yield() {
		}
	}
}

// Wakeups is Changes, but also yields after an interval without a change.
func Wakeups(ctx context.Context, interval time.Duration, changed func() <-chan struct{}) func(yield func() bool) {
	return PacedWakeups(ctx, changed, func() (_, _ time.Duration) { return 0, interval })
}

// PacedWakeups is Wakeups with waits that vary. After the loop's body it sleeps for pause, whatever
// changes, and then waits for a change for at most interval. Either may be 0.
func PacedWakeups(ctx context.Context, changed func() <-chan struct{}, next func() (pause, interval time.Duration)) func(yield func() bool) {
	return func(yield func() bool) {
		for ctx.Err() == nil {
			change := changed()
			if !yield() {
				return
			}
			pause, interval := next()
			if pause > 0 {
				Sleep(ctx, pause)
			}
			if interval > 0 {
				Wait(ctx, interval, change)
			}
		}
	}
}

// Changes yields at once and after each change, until ctx ends. It gets the channel of the next
// change before it yields, so that none is missed.
func Changes(ctx context.Context, changed func() <-chan struct{}) func(yield func() bool) {
	return func(yield func() bool) {
		for next := changed(); yield() && receive(ctx, next); next = changed() {
		}
	}
}

func receive[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Phase returns an offset within an interval for the periodic work of a partition, so that not all do theirs
// at once. It spreads consecutive numbers evenly.
func Phase(number uint64, interval time.Duration) time.Duration {
	const goldenRatio = 0x9E3779B97F4A7C15
	phase, _ := bits.Mul64(number*goldenRatio, uint64(interval))
	return time.Duration(phase)
}

// Poll calls done at once and after each interval, until it reports true or an error, or ctx ends.
func Poll(ctx context.Context, interval time.Duration, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !Sleep(ctx, interval) {
			return context.Cause(ctx)
		}
	}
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
