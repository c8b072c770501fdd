package leader

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

func TestLoopRunsBoundedRoundsOnlyOnTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second)
		defer cancel()
		began, events := time.Now(), []string{}
		record := func(what string) { events = append(events, fmt.Sprint(what, " ", time.Since(began))) }
		Loop{
			Leads:    func() bool { return len(events) == 1 },
			Schedule: loop.Sleeps(ctx, 10*time.Second),
			Timeout:  7 * time.Second,
			Reset:    func() { record("reset") },
		}.Run(ctx, func(ctx context.Context) {
			record("round")
			<-ctx.Done()
		})
		if got, want := strings.Join(events, ", "), "reset 10s, round 20s, reset 37s"; got != want {
			t.Errorf("events = %q, want %q", got, want)
		}
	})
}

func TestSuperviseFollowsLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leads atomic.Bool
		var running atomic.Int32
		changed := make(chan struct{})
		schedule := loop.Wakeups(t.Context(), time.Hour, func() <-chan struct{} { return changed })
		leads.Store(true)
		go Supervise(t.Context(), leads.Load, schedule, func() []int { return []int{1, 2} }, func(ctx context.Context, _ int) {
			running.Add(1)
			<-ctx.Done()
			running.Add(-1)
		})
		for _, want := range []int32{2, 0, 2} {
			synctest.Wait()
			if got := running.Load(); got != want {
				t.Errorf("workers = %d, want %d", got, want)
			}
			leads.Store(want == 0)
			changed <- struct{}{}
		}
	})
}
