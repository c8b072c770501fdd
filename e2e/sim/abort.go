package sim

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// ErrAborted is the error of a run that Twist.Abort has ended.
var ErrAborted = errors.New("the simulation exceeded its limit in real time (SIM_TIMEOUT)")

// abortable returns a context that ends once abort is set. The flag is polled because
// a goroutine outside the bubble must not use the bubble's channels.
func (w *World) abortable(abort *atomic.Bool) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	if abort == nil {
		return ctx, cancel
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if w.Await(ctx, 100*time.Millisecond, abort.Load) == nil {
			w.log.Notef("aborting")
			w.describe() // now, in case the run never ends
			w.aborted = ErrAborted
			cancel()
		}
	}()
	return ctx, func() {
		cancel()
		<-done
	}
}
