package engine

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

// slowOptions makes every slice of a compaction take 100 ms, unless it is urgent.
func slowOptions(dir string) Options {
	return Options{
		Dir: dir, largeDelta: 1, baseLevel: 1 << 20, Sync: func(string) error { return nil },
		Throttle: func() func(float64) {
			return func(urgency float64) {
				if urgency < 1 {
					time.Sleep(100 * time.Millisecond)
				}
			}
		},
	}
}

func TestThrottledCompactionsCauseNoDebt(t *testing.T) {
	const rounds, perRound = 30, 200
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), slowOptions(dir))
		defer mustClose(t, e)
		most := 0
		for round := range rounds {
			putRange(t, e, fmt.Sprint(round%7, round), perRound)
			most = max(most, e.db.Levels()[0].NumTables)
			time.Sleep(150 * time.Millisecond)
			if debt := e.Debt(); debt > 0 {
				t.Fatalf("round %d: the debt is %v, with the levels %+v", round, debt, e.db.Levels())
			}
		}
		if due := e.plan.badger.NumLevelZeroTables; most < 3*due {
			t.Errorf("level 0 had at most %d SSTables, so its merges were not slowed down", most)
		}
		checkKeys(t, e, rounds*perRound)
	})
}

func TestWhatEndsThrottling(t *testing.T) {
	for _, cause := range []string{"nothing", "idleness", "a disk that is low on space", "another compaction"} {
		t.Run(cause, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				d := newDisk(1 << 40)
				e := openOn(t, d, slowOptions(dir))
				defer mustClose(t, e)
				putRange(t, e, "a", 900)
				putRange(t, e, "b", 900)
				synctest.Wait()
				switch cause {
				case "a disk that is low on space":
					d.free.Store(1 << 30)
				case "another compaction":
					if err := e.tree.MergeLevel0(); !errors.Is(err, lsm.ErrBusy) {
						t.Fatal(err)
					}
				}
				for range 10 {
					if cause != "idleness" {
						e.View().Close()
					}
					time.Sleep(100 * time.Millisecond)
				}
				if merged := e.db.Levels()[0].NumTables == 0; merged != (cause != "nothing") {
					t.Errorf("the levels are %+v", e.db.Levels())
				}
			})
		})
	}
}

// No flush can complete then, and raise the urgency.
func TestFullLevel0IsUrgentAfterOpen(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		held, resume := slowOptions(dir), make(chan struct{})
		held.compacts = func() { <-resume }
		e := openOn(t, newDisk(1<<40), held)
		for i := 0; e.db.Levels()[0].NumTables < e.plan.badger.NumLevelZeroTablesStall; i++ {
			putRange(t, e, fmt.Sprint(i), 300)
		}
		time.AfterFunc(time.Millisecond, func() { close(resume) })
		mustClose(t, e)

		opts := slowOptions(dir)
		opts.compacts = func() { time.Sleep(time.Millisecond) }
		e = openOn(t, newDisk(1<<40), opts)
		defer mustClose(t, e)
		began := time.Now()
		putRange(t, e, "after", 10)
		if waited := time.Since(began); waited == 0 || waited > idleAfter/2 {
			t.Errorf("the flush waited for %v", waited)
		}
	})
}
