package engine

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sparse"
)

func skipSync(string) error { return nil }

// putEvery writes every step-th of n keys.
func putEvery(t *testing.T, e *Engine, n, step, size int) {
	t.Helper()
	value := noise(0, size)
	for i := 0; i < n; i += step {
		commit(t, e, fmt.Sprintf("k%08d", i), value)
	}
	checkpoint(t, e)
}

func TestIdleStoreReclaimsOverwrites(t *testing.T) {
	const keys, size = 1800, 8000
	values, levels := Options{large: 4000, valueFile: 1 << 20, sweep: 2 << 20}, Options{baseLevel: 4 << 20}
	for name, c := range map[string]struct {
		opts          Options
		step, newSize int
		crash, view   bool
	}{
		"shrunk values":               {opts: values, step: 1},
		"shrunk values after a crash": {opts: values, step: 1, crash: true},
		"a third of the values":       {opts: values, step: 3, view: true},
		"shrunk in SSTables":          {opts: levels, step: 1, view: true},
		"SSTables after a crash":      {opts: levels, step: 2, crash: true},
		"within the last level":       {step: 1, newSize: size, view: true},
	} {
		t.Run(name, func(t *testing.T) {
			c.opts.Dir, c.opts.Sync = t.TempDir(), skipSync
			synctest.Test(t, func(t *testing.T) {
				e := openOn(t, newDisk(1<<40), c.opts)
				defer func() { mustClose(t, e) }()
				putEvery(t, e, keys, 1, size)
				idle(t, e)
				if s := e.Stats(); s.GarbageBytes > s.Bytes/50 {
					t.Errorf("without overwrites: %+v", s)
				}
				view := e.View()
				putEvery(t, e, keys, c.step, c.newSize)
				synctest.Wait() // a checkpoint starts no estimate while the last one runs
				if c.view {
					idle(t, e)
					if got, err := view.Get([]byte("k00000000")); len(got) != size {
						t.Errorf("the view reads %d bytes, %v", len(got), err)
					}
				}
				view.Close()
				live := int64(keys*size - keys/c.step*(size-c.newSize))
				checkpoint(t, e)
				synctest.Wait()
				if s := e.Stats(); max(s.Bytes-s.GarbageBytes-live, live-s.Bytes+s.GarbageBytes) > keys*size/6 {
					t.Errorf("with %d live bytes: %+v", live, s)
				}
				if c.crash {
					c.opts.Dir = t.TempDir()
					if err := sparse.CopyDir(c.opts.Dir, e.opts.Dir); err != nil {
						t.Fatal(err)
					}
					mustClose(t, e)
					e = openOn(t, newDisk(1<<40), c.opts)
				}
				idle(t, e)
				if s := e.Stats(); s.Bytes > live*6/5+1<<20 {
					t.Errorf("idle with %d live bytes: %+v", live, s)
				}
				files, durable := listing(t, c.opts.Dir), e.durable
				if idle(t, e); listing(t, c.opts.Dir) != files || e.durable != durable {
					t.Error("the store still writes")
				}
				checkKeys(t, e, keys)
			})
		})
	}
}

func TestIdleStoreKeepsLessThanATenthOfGarbage(t *testing.T) {
	const keys, size = 5000, 8000
	for overwritten, reclaims := range map[int]bool{keys / 7: true, keys / 12: false} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			e := openOn(t, newDisk(1<<40), Options{Dir: dir, Sync: skipSync, baseLevel: 4 << 20})
			defer mustClose(t, e)
			putEvery(t, e, keys, 1, size)
			idle(t, e)
			putEvery(t, e, overwritten, 1, size)
			if err := e.reclaimer.flushMemtable(); err != nil {
				t.Fatal(err)
			}
			idle(t, e)
			if e.reclaimer.hadFull != reclaims || reclaims && e.Stats().Bytes > keys*size*21/20 {
				t.Errorf("%d of %d keys overwritten: full round %v, %+v", overwritten, keys, e.reclaimer.hadFull, e.Stats())
			}
		})
	}
}

func TestBusyStoreReclaimsShrunkItems(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, Sync: skipSync, baseLevel: 2 << 20})
		defer mustClose(t, e)
		putEvery(t, e, 2000, 1, 8000)
		idle(t, e)
		putEvery(t, e, 2000, 1, 0)
		for range 6 {
			commit(t, e, "x", string(make([]byte, idleBytes/2)), "y", string(make([]byte, idleBytes/2)))
			checkpoint(t, e)
			time.Sleep(10 * time.Second)
		}
		if size := sizeOfLevels(e.db.Levels()); size > 5<<20 {
			t.Errorf("the SSTables take %d bytes", size)
		}
	})
}

// The owner makes no checkpoint here, as if the writes were arbitrarily fast.
func TestCollectionKeepsUp(t *testing.T) {
	const keys, size, file = 500, 16_000, 512 << 10
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, Sync: skipSync, large: 1000, valueFile: file, sweep: 2 * file, earlyCheckpoint: 3 * file})
		defer mustClose(t, e)
		e.plan.delta = file / 2
		putEvery(t, e, keys, 1, size)
		random, value := rand.New(rand.NewPCG(1, 1)), noise(0, size)
		overwrite := func(n int) (length uint64, debt float64) {
			for range n {
				commit(t, e, fmt.Sprintf("k%08d", random.IntN(keys)), value)
				synctest.Wait()
				length, debt = max(length, e.values.Length()), max(debt, e.Debt())
			}
			return length, debt
		}
		const limit = 2*keys*size + 5*file
		if length, debt := overwrite(6 * keys); length > limit || debt != 0 {
			t.Errorf("the log reached %d bytes and the debt %v", length, debt)
		}
		if written := e.collector.newest * file; written > 7*keys*size*13/10 {
			t.Errorf("%d bytes were written for %d", written, 7*keys*size)
		}
		if urgency := e.ViewUrgency(); urgency != 0 {
			t.Errorf("the urgency is %v without a view", urgency)
		}
		view := e.View()
		for e.ViewUrgency() < 1 {
			if _, debt := overwrite(1); debt > 0 {
				t.Fatalf("the debt is %v at an urgency of %v", debt, e.ViewUrgency())
			}
		}
		if _, debt := overwrite(3 * keys); debt != maxValuesDebt {
			t.Errorf("the debt reached %v under a view", debt)
		}
		view.Close()
		overwrite(keys / 2)
		if length, debt := overwrite(keys); length > limit || debt != 0 || e.ViewUrgency() != 0 {
			t.Errorf("after the view, the log reached %d bytes and the debt %v; the urgency is %v", length, debt, e.ViewUrgency())
		}
		checkKeys(t, e, keys)
	})
}

func TestCollectionDoesNotFillDiskUnderView(t *testing.T) {
	const keys, size, file = 600, 2000, 32 << 10
	for name, free := range map[string]uint64{"idle": 1 << 40, "tight": 64 << 20} {
		t.Run(name, func(t *testing.T) {
			e := open(t, Options{Dir: t.TempDir(), Sync: skipSync, FreeSpace: newDisk(free).space, large: 1000, valueFile: file, sweep: 1 << 30})
			putEvery(t, e, keys, 1, size)
			view, before := e.View(), e.values.Length()
			putEvery(t, e, keys, 3, 0)
			putEvery(t, e, keys, 2, 0)
			for range 30 {
				checkpoint(t, e)
			}
			if urgency := e.ViewUrgency(); (urgency == 1) != (name == "tight") {
				t.Errorf("the urgency is %v", urgency)
			}
			view.Close()
			if grown := e.values.Length() - before; grown > 3*file {
				t.Errorf("the log grew by %d bytes", grown)
			}
			for range 50 {
				checkpoint(t, e)
			}
			if after := e.values.Length(); after > before/2 {
				t.Errorf("%d of %d bytes remain after the view", after, before)
			}
		})
	}
}

func TestWrongEstimatesCostBoundedWork(t *testing.T) {
	e := open(t, Options{Dir: t.TempDir(), Sync: skipSync, large: 1000, valueFile: 8000, sweep: 1})
	putEvery(t, e, 400, 1, 2000)
	for _, f := range e.collector.files {
		f.garbage = f.length
	}
	putEvery(t, e, 1, 1, 2000)
	if examined, rest := e.collector.totals(); examined > rest {
		t.Errorf("one checkpoint examined %d of %d bytes", examined, examined+rest)
	}
}

func TestFullRoundPausesUnderViewOnSmallDisk(t *testing.T) {
	e := open(t, Options{Dir: t.TempDir(), Sync: skipSync, FreeSpace: newDisk(64 << 20).space})
	putEvery(t, e, 1, 1, 1)
	view := e.View()
	checkpoint(t, e)
	e.reclaimer.full = true
	checkpoint(t, e)
	view.Close()
	if e.reclaimer.allowed.Load() {
		t.Error("the round continues under a view")
	}
	if checkpoint(t, e); !e.reclaimer.allowed.Load() {
		t.Error("the round does not resume")
	}
}
