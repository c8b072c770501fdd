package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestForEndsAtTheFirstEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		closed := make(chan struct{})
		close(closed)
		start := time.Now()
		For(ctx, closed, time.Hour)
		For(ctx, nil, time.Second)
		if got := time.Since(start); got != time.Second {
			t.Errorf("time after the timer = %v, want %v", got, time.Second)
		}
		For(ctx, nil, time.Hour)
		if got := time.Since(start); got != time.Minute {
			t.Errorf("time after the deadline = %v, want %v", got, time.Minute)
		}
	})
}
