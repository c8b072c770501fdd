package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

// The tests delete queueLength keys, too few bytes to start the reclaimer.
const queueLength = 5000

// queueStore has a queue under the prefix q.
type queueStore struct {
	*Engine
	t    *testing.T
	disk *disk
	// outputs counts the SSTables that compactions have written.
	outputs atomic.Int64
}

func withQueue(t *testing.T, opts Options, test func(*testing.T, *queueStore)) {
	if !opts.InMemory {
		opts.Dir, opts.Sync = t.TempDir(), skipSync
	}
	synctest.Test(t, func(t *testing.T) {
		q := &queueStore{t: t, disk: newDisk(1 << 40)}
		opts.compacts = func() { q.outputs.Add(1) }
		q.Engine = openOn(t, q.disk, opts)
		defer func() { mustClose(t, q.Engine) }()
		test(t, q)
	})
}

func (q *queueStore) push(n int) {
	for i := range n {
		commit(q.t, q.Engine, fmt.Sprintf("q%08d", i), "job")
	}
}

// poll reads the head once a second, and returns the skips of the last read.
func (q *queueStore) poll(times int, reverse bool) (skipped int) {
	for range times {
		view := q.View()
		it := view.Iterate([]byte("q"), []byte("r"), reverse)
		if it.Next(); it.Err() != nil {
			q.t.Error(it.Err())
		}
		skipped = it.Skipped()
		it.Close()
		view.Close()
		time.Sleep(time.Second)
	}
	return skipped
}

func (q *queueStore) requireCleanup(reverse bool) {
	q.t.Helper()
	if skipped := q.poll(60, reverse); skipped > untrackedSkips {
		q.t.Errorf("a read still skips %d entries", skipped)
	}
}

func (q *queueStore) requireNoCleanup(polls int) {
	q.t.Helper()
	before := q.outputs.Load()
	if skipped := q.poll(polls, false); skipped < queueLength || q.outputs.Load() != before {
		q.t.Errorf("after %d reads: %d skips, and %d new SSTables", polls, skipped, q.outputs.Load()-before)
	}
}

func TestCleanupThroughAllLevels(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		withQueue(t, Options{baseLevel: 256 << 10}, func(t *testing.T, q *queueStore) {
			q.push(queueLength)
			putRange(t, q.Engine, "a", 4000)
			putRange(t, q.Engine, "z", 4000)
			// Otherwise the cleanup's merge of level 0 would start ordinary compactions.
			if err := q.onFlusher(q.checkpointToTable); err != nil {
				t.Fatal(err)
			}
			idle(t, q.Engine)
			if err := q.tree.MergeLevel0(); err != nil && !errors.Is(err, lsm.ErrBusy) {
				t.Fatal(err)
			}
			idle(t, q.Engine)
			for i := 0; i < 4000; i += 100 { // these share the SSTables of the deletions
				commit(t, q.Engine, fmt.Sprintf("a%08d", i), "new", fmt.Sprintf("z%08d", i), "new")
			}
			deleteRange(t, q.Engine, "q", queueLength)
			q.requireNoCleanup(3)
			before, tables := q.outputs.Load(), len(q.tree.Tables())
			q.requireCleanup(reverse)
			if written := int(q.outputs.Load() - before); written > tables/2 {
				t.Errorf("the cleanup wrote %d SSTables in a store of %d", written, tables)
			}
			mustClose(t, q.Engine)
			q.Engine = openOn(t, q.disk, q.opts)
			checkKeys(t, q.Engine, 8000)
		})
	}
}

// So few small items would take thousands of reads to start a cleanup.
func TestCleanupCountsBytes(t *testing.T) {
	const items, size = 400, 15_000
	for name, leave := range map[string]func(b *Batch, key []byte){
		"deleted": func(b *Batch, key []byte) { b.Delete(key) },
		"shrunk":  func(b *Batch, key []byte) { b.Put(key, []byte("done")) },
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, Options{}, func(t *testing.T, q *queueStore) {
				var b Batch
				for i := range items {
					commit(t, q.Engine, fmt.Sprintf("q%08d", i), noise(i, size))
					leave(&b, fmt.Appendf(nil, "q%08d", i))
				}
				checkpoint(t, q.Engine)
				if err := q.Commit(&b); err != nil {
					t.Fatal(err)
				}
				scan := func(times int) (skipped int) {
					for range times {
						view := q.View()
						skipped, _ = countSkips(t, view, false, math.MaxInt)
						view.Close()
						time.Sleep(time.Second)
					}
					return skipped
				}
				if skipped := scan(2); skipped < items*(size/skipBytes) {
					t.Errorf("the second read has only %d skips", skipped)
				}
				if skipped := scan(15); skipped > 0 {
					t.Errorf("a read still has %d skips", skipped)
				}
			})
		})
	}
}

func TestCleanupOfDeltaOnlyFlushes(t *testing.T) {
	for _, inMemory := range []bool{false, true} {
		withQueue(t, Options{InMemory: inMemory}, func(t *testing.T, q *queueStore) {
			q.push(queueLength + 1)
			deleteRange(t, q.Engine, "q", queueLength)
			q.requireNoCleanup(3)
			if q.requireCleanup(false); q.outputs.Load() > 0 {
				t.Error("the cleanup ran a compaction")
			}
			checkKeys(t, q.Engine, 1)
		})
	}
}

func TestCleanupWaitsForView(t *testing.T) {
	withQueue(t, Options{}, func(t *testing.T, q *queueStore) {
		q.push(queueLength)
		checkpoint(t, q.Engine)
		view := q.View()
		deleteRange(t, q.Engine, "q", queueLength)
		q.poll(30, false) // one attempt takes the deletions to the last level
		q.requireNoCleanup(60)
		if _, err := view.Get([]byte("q00000100")); err != nil {
			t.Errorf("the view has lost a key: %v", err)
		}
		view.Close()
		q.requireCleanup(false)
	})
}

func TestCleanupWaitsForSpace(t *testing.T) {
	withQueue(t, Options{}, func(t *testing.T, q *queueStore) {
		q.push(queueLength)
		checkpoint(t, q.Engine)
		deleteRange(t, q.Engine, "q", queueLength)
		q.disk.free.Store(uint64(q.plan.reserve))
		q.requireNoCleanup(40)
		q.disk.free.Store(1 << 40)
		q.requireCleanup(false)
	})
}

func TestCleanupOfSteadyQueue(t *testing.T) {
	withQueue(t, Options{}, func(t *testing.T, q *queueStore) {
		q.push(2000)
		checkpoint(t, q.Engine)
		total, worst := 0, 0
		for i := range 2000 {
			var b Batch
			b.Delete(fmt.Appendf(nil, "q%08d", i))
			if err := q.Commit(&b); err != nil {
				t.Fatal(err)
			}
			skipped := q.poll(1, false)
			total, worst = total+skipped, max(worst, skipped)
		}
		if merges := int(q.outputs.Load()); worst > 1000 || merges > total/cleanupCost {
			t.Errorf("%d merges for %d skips, and up to %d skips in a read", merges, total, worst)
		}
	})
}

func TestSkippedRangesAreBounded(t *testing.T) {
	var tracker skipTracker
	note := func(first, last string) {
		keys := lsm.KeyRange{First: []byte(first), Last: []byte(last)}
		tracker.note(skipRun{skippedRange: skippedRange{keys: keys, skips: minRun}}, 0, 0)
	}
	note("a", "c")
	note("e", "g")
	note("c", "e")
	for i := range 3 * maxSkippedRanges {
		note(fmt.Sprint(i), fmt.Sprint(i))
	}
	ranges, _ := tracker.counts(0)
	kept := slices.ContainsFunc(ranges, func(r skippedRange) bool { return fmt.Sprintf("%s", r.keys) == "{a g}" && r.skips == 3*minRun })
	if len(ranges) > maxSkippedRanges || !kept {
		t.Errorf("%d ranges; the one with the most skips is kept: %v", len(ranges), kept)
	}
}

func TestCleanupIsPacedUnlessReadsKeepSkipping(t *testing.T) {
	for _, polling := range []bool{false, true} {
		var paced, unpaced atomic.Int64
		var current atomic.Pointer[queueStore]
		slice := func(urgency float64) {
			q := current.Load()
			if q == nil {
				return
			}
			if urgency < 1 {
				paced.Add(1)
			} else {
				unpaced.Add(1)
			}
			if polling && paced.Load()+unpaced.Load() <= 4 { // more would start a second cleanup
				q.poll(1, false)
			}
			q.pacing.used.Store(true)
		}
		withQueue(t, Options{Throttle: func() func(float64) { return slice }}, func(t *testing.T, q *queueStore) {
			q.push(queueLength)
			if err := q.onFlusher(q.checkpointToTable); err != nil {
				t.Fatal(err)
			}
			deleteRange(t, q.Engine, "q", queueLength)
			q.poll(3, false)
			current.Store(q)
			defer current.Store(nil)
			if err := q.cleanUp([]lsm.KeyRange{{First: []byte("q"), Last: []byte("r")}}); err != nil {
				t.Fatal(err)
			}
			if p, u := paced.Load(), unpaced.Load(); p+u < 10 || polling && p > 1 || !polling && u > 0 {
				t.Errorf("polling %v: %d slices were paced, and %d were not", polling, p, u)
			}
			if q.skips.payForSlice() {
				t.Error("compactions stay unpaced after the cleanup")
			}
		})
	}
}
