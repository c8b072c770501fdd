package job

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestHookTimeoutCountsFromTheLastProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, p := new(budget).attach(t.Context())
		ctx, stop := p.untilSilent(ctx, hookTimeout)
		defer stop()
		for range 3 {
			time.Sleep(hookTimeout - time.Second)
			p.mu.Lock()
			p.resume = time.Now()
			p.mu.Unlock()
		}
		<-ctx.Done()
		if err := context.Cause(ctx); p.silence() != hookTimeout || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after %v of silence: %v", p.silence(), err)
		}
	})
}
