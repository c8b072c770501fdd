package split

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
)

// running is a Controller that polls a fixture, and whose splits all fail.
type running struct {
	*Controller
	deposed atomic.Bool
	started time.Time

	mu      sync.Mutex
	fixture *fixture
	samples int
	// attempts is when each split was tried.
	attempts []time.Duration
}

func (r *running) Reset() {}

func (r *running) Poll(_ context.Context, _ *catalog.State, sample map[cluster.NodeID][]cluster.GroupID) *load.Snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.samples += len(sample)
	poll := *r.fixture.load
	poll.Time, poll.Period, poll.Groups = time.Now(), 5*time.Second, maps.Clone(poll.Groups)
	if g := poll.Groups[first]; len(sample) == 0 {
		g.Sample = nil
		poll.Groups[first] = g
	}
	return &poll
}

func (r *running) split(context.Context, cluster.GroupID, []byte, catalog.SplitReason) (*catalog.Partition, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.attempts = append(r.attempts, time.Since(r.started))
	return nil, errors.New("canceled")
}

// after waits, and then calls f between two polls.
func (r *running) after(d time.Duration, f func()) {
	time.Sleep(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func runController(t *testing.T, prepare func(*fixture), test func(*testing.T, *running)) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		r := &running{fixture: newFixture(t, c, 1), started: time.Now()}
		prepare(r.fixture)
		r.Controller = NewController(ControllerOptions{
			Config: r.fixture.config, Catalog: c, Tracker: r, Split: r.split, Logger: clustertest.Logger,
			Leads: func() bool { return !r.deposed.Load() },
		})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { r.Run(ctx) })
		time.Sleep(time.Millisecond)
		test(t, r)
	})
}

func TestFailedSplitsBackOff(t *testing.T) {
	runController(t, func(f *fixture) { f.oversize(1) }, func(t *testing.T, r *running) {
		r.after(95*time.Minute, func() {
			var want []time.Duration
			for _, minutes := range []time.Duration{0, 1, 3, 7, 15, 31, 61, 91} {
				want = append(want, minutes*time.Minute)
			}
			if !slices.Equal(r.attempts, want) {
				t.Errorf("attempts at %v, want %v", r.attempts, want)
			}
		})
		if s := r.Status(); s.OversizedCount != 1 || s.Oversized[0].Waiting != "the last attempt failed: canceled" {
			t.Errorf("status = %+v", s)
		}
		r.deposed.Store(true)
		if time.Sleep(10 * time.Second); r.Status().OversizedCount != 0 {
			t.Error("a deposed leader still reports")
		}
	})
}

func TestOnlySustainedLoadIsSampled(t *testing.T) {
	runController(t, (*fixture).saturate, func(t *testing.T, r *running) {
		r.after(50*time.Second, func() { report(func(g *load.Group) { g.RecentWrites = 0 })(r.fixture) })
		r.after(20*time.Second, r.fixture.saturate)
		r.after(55*time.Second, func() {
			if r.samples > 0 || len(r.attempts) > 0 {
				t.Errorf("two bursts caused %d samples and %d splits", r.samples, len(r.attempts))
			}
		})
		r.after(40*time.Second, func() {
			if r.samples != 1 || len(r.attempts) != 1 {
				t.Errorf("sustained load caused %d samples and %d splits, want one of each", r.samples, len(r.attempts))
			}
		})
	})
}

func TestThrottledHotKeyIsReportedWhileItLasts(t *testing.T) {
	bucket := load.Bucket{Group: first, Range: 1}
	throttle := func(f *fixture) {
		f.load.Throttled = map[load.Bucket]load.Throttled{bucket: {Count: 100, Keys: sampleOf(oneKey)[:10]}}
	}
	runController(t, throttle, func(t *testing.T, r *running) {
		if time.Sleep(55 * time.Second); r.Status().HotKeyCount != 0 {
			t.Error("a hot key is reported before a minute has passed")
		}
		time.Sleep(10 * time.Second)
		if s := r.Status(); s.HotKeyCount != 1 || s.HotKeys[0].Reason != catalog.SplitThrottling || s.HotKeys[0].Share != 1 {
			t.Errorf("status = %+v", s)
		}
		r.after(0, func() { r.fixture.load.Throttled = nil })
		if time.Sleep(30 * time.Second); r.Status().HotKeyCount != 0 {
			t.Error("a hot key is reported after the throttling has ended")
		}
	})
}
