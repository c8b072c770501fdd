package engine

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A stuck compaction builds debt, fills level 0, stops flushes, and finally stalls commits.
func TestStuckCompactionShowsAsDebtAndStall(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var stalled atomic.Int64
		resume := make(chan struct{})
		e := openOn(t, newDisk(1<<40), Options{
			Dir: dir, MemoryBudget: minBudget, largeDelta: 1, compacts: func() { <-resume },
			Sync: func(string) error { return nil },
			Stalled: func() func() {
				stalled.Add(1)
				return func() { stalled.Add(-1) }
			},
		})
		var writers sync.WaitGroup
		writers.Go(func() {
			for i := range 20 {
				if err := errors.Join(e.Commit(batchOf(damageKey(i), "value")), e.Checkpoint()); err != nil {
					t.Error(err)
				}
				if s := e.Stats(); i == 0 && (s.Bytes == 0 || s.Level0Fill == 0 || s.CompactionDebt != 0 || e.Debt() != 0) {
					t.Errorf("with one SSTable: %+v, want a size and no debt", s)
				}
				time.Sleep(time.Second)
			}
		})
		time.Sleep(30 * time.Second)
		if s := e.Stats(); s.CompactionDebt == 0 || s.Level0Fill != 1 || e.Debt() != 1 || stalled.Load() != 0 {
			t.Errorf("with a full level 0 and free memory: %+v and %d stalled commits", s, stalled.Load())
		}

		const large, count = 256 << 10, 20 // more than a delta holds
		writers.Go(func() {
			for i := range count {
				if err := e.Commit(batchOf(damageKey(100+i), noise(i, large))); err != nil {
					t.Error(err)
				}
			}
		})
		synctest.Wait()
		if n := stalled.Load(); n != 1 {
			t.Errorf("%d stalled commits, want 1", n)
		}

		close(resume)
		writers.Wait()
		if err := e.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * compactionPoll)
		if s := e.Stats(); s.CompactionDebt != 0 || s.Level0Fill >= 1 || e.Debt() != 0 || s.Bytes < large*count || stalled.Load() != 0 {
			t.Errorf("after the compaction: %+v and %d stalled commits", s, stalled.Load())
		}
		mustClose(t, e)
		if s := e.Stats(); s != (Stats{}) {
			t.Errorf("a closed store reports %+v", s)
		}
	})
}
