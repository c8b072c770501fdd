package feed_test

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
)

type workerFunc func(context.Context)

func (f workerFunc) Run(ctx context.Context) { f(ctx) }

type pass = feed.Pass[string, workerFunc]

func TestSchedulerFollowsItsPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			s               feed.Scheduler[string, workerFunc]
			plan            atomic.Pointer[func(*pass)]
			starts, running atomic.Int32
		)
		newWorker := func() workerFunc {
			starts.Add(1)
			return func(ctx context.Context) {
				running.Add(1)
				<-ctx.Done()
				time.Sleep(time.Millisecond)
				running.Add(-1)
			}
		}
		set := func(f func(*pass)) { plan.Store(&f) }
		expect := func(when string, wantStarts int32, want ...string) {
			t.Helper()
			synctest.Wait()
			if got := slices.Sorted(maps.Keys(s.Workers())); !slices.Equal(got, want) || starts.Load() != wantStarts {
				t.Errorf("%s: workers %v after %d starts, want %v after %d", when, got, starts.Load(), want, wantStarts)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		wake, done := make(chan struct{}), make(chan struct{})
		set(func(p *pass) { p.Assign("a", newWorker); p.Assign("b", newWorker); p.Assign("c", newWorker) })
		go func() {
			defer close(done)
			s.Run(ctx, func() hosted.List { return nil }, wake, func(p *pass) { (*plan.Load())(p) })
		}()
		expect("at once", 3, "a", "b", "c")

		set(func(p *pass) { p.Assign("a", newWorker); p.Keep = func(key string) bool { return key == "b" } })
		time.Sleep(time.Second)
		expect("after a poll", 3, "a", "b")

		set(func(p *pass) { p.Idle = true })
		wake <- struct{}{}
		expect("when idle", 3)
		set(func(p *pass) { p.Assign("a", newWorker) })
		time.Sleep(time.Minute)
		expect("until it is woken", 3)
		wake <- struct{}{}
		expect("once it is woken", 4, "a")

		cancel()
		if <-done; running.Load() != 0 {
			t.Error("Run returned before its workers")
		}
	})
}

func TestSchedulerReplacesAWorkerAfterACatalogChange(t *testing.T) {
	run(t, func(r *rig) {
		r.region(1)
		var s feed.Scheduler[string, workerFunc]
		var starts atomic.Int32
		r.tasks.Go(func() {
			s.Run(r.ctx, func() hosted.List { return hosted.List{hosted.Regional(r.node)} }, nil, func(p *pass) {
				if p.CatalogChange {
					p.Assign("a", func() workerFunc { starts.Add(1); return func(context.Context) {} })
				}
			})
		})
		synctest.Wait()
		for _, table := range []string{"first", "second"} {
			before := starts.Load()
			r.createTable(r.node, table)
			if synctest.Wait(); starts.Load() == before {
				r.Errorf("creating table %s started no worker", table)
			}
		}
	})
}
