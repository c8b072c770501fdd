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

func TestRetryReportsTheFirstFailureOfASeries(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	script, at, reported := []string{"fail", "fail", "ok", "fail", "follow", "fail", "fail", "ok", "stop"}, -1, ""
	Loop{
		Leads: func() bool { return script[at] != "follow" },
		Schedule: func(yield func() bool) {
			for ctx.Err() == nil && yield() {
			}
		},
		EveryNode: func() { at++ },
	}.Retry(ctx, func(context.Context) error {
		switch script[at] {
		case "ok":
			return nil
		case "stop":
			cancel()
		}
		return fmt.Errorf("%d", at)
	}, func(err error) { reported += err.Error() })
	if reported != "035" {
		t.Errorf("reported the rounds %q, want 0, 3 and 5", reported)
	}
}

func TestPacedWakeupsPauseDespiteAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		changed := make(chan struct{}, 1)
		changed <- struct{}{}
		waits := [][2]time.Duration{{time.Second, time.Minute}, {time.Second, time.Minute}, {0, 0}, {0, loop.Forever}}
		began, rounds := time.Now(), []time.Duration{}
		Loop{
			Leads: func() bool { return true },
			Schedule: loop.PacedWakeups(ctx, func() <-chan struct{} { return changed }, func() (_, _ time.Duration) {
				return waits[len(rounds)-1][0], waits[len(rounds)-1][1]
			}),
		}.Run(ctx, func(context.Context) { rounds = append(rounds, time.Since(began)) })
		if got, want := fmt.Sprint(rounds), "[0s 1s 1m2s 1m2s]"; got != want {
			t.Errorf("rounds at %s, want %s", got, want)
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
