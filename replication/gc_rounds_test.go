package replication_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// fastGC runs GC rounds as often as possible.
var fastGC = tuned(func(c *config) { c.TurnEvery = time.Second })

// allCollected reports whether no region has a tombstone.
func (w *world) allCollected() bool {
	for _, name := range w.names {
		if w.regions[name].tombstones() > 0 {
			return false
		}
	}
	return true
}

// All regions collect tombstones while items are written and deleted.
func TestTombstonesAreCollected(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		for i := range 300 {
			w.write(three[i%3], key(fmt.Sprint(i), 0), "v")
			if i > 3 {
				w.write(three[i%2], key(fmt.Sprint(i-3), 0), "")
			}
			w.pass(500 * time.Millisecond)
			if n := w.regions["amber"].tombstones(); n > 150 {
				t.Fatalf("after %d writes, %d deletions are remembered", i, n)
			}
		}
		w.await("all deletions are forgotten", w.allCollected)
		w.converged()
		// New writes win over collected tombstones.
		for i := range 30 {
			w.write(three[(i+1)%3], key(fmt.Sprint(i), 0), "again")
		}
		w.converged()
	}, fastGC)
}

// Tombstones are kept while a region that has the items is unreachable.
func TestDeletionsWaitForARegion(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		const items = 30
		for i := range items {
			w.write("cedar", key(fmt.Sprint(i), 0), "v")
		}
		w.converged()
		w.wan.cut("cedar", "amber", true)
		w.wan.cut("cedar", "birch", true)
		for i := range items {
			w.write("amber", key(fmt.Sprint(i), 0), "")
		}
		w.pass(5 * time.Minute)
		if n := w.regions["birch"].tombstones(); n != items {
			t.Errorf("%d of %d deletions are remembered", n, items)
		}
		w.wan.cut("cedar", "amber", false)
		w.wan.cut("cedar", "birch", false)
		w.converged()
		w.await("all deletions are forgotten", w.allCollected)
		w.converged()
	}, fastGC)
}

// A region that joins during GC gets the live items and none of the deleted ones.
func TestRegionJoinsDuringGC(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three[:2]...)
		write := func(from, n int) {
			for i := from; i < from+n; i++ {
				w.write(three[i%2], key(fmt.Sprint(i), 0), "v")
				w.write(three[i%2], key(fmt.Sprint(i-5), 0), "")
				w.pass(100 * time.Millisecond)
			}
		}
		write(0, 400)
		w.add("amber", "cedar")
		w.write("cedar", key("new", 0), "of cedar")
		w.write("cedar", key("395", 0), "")
		write(400, 400)
		w.await("all deletions are forgotten", w.allCollected)
		w.converged()
	}, fastGC)
}

// allowResurrected accepts resurrected items, provided that all regions have them.
func (w *world) allowResurrected() {
	w.await("everything is shipped", w.quiet)
	held := w.regions["amber"].held()
	for id, s := range w.newest {
		if got, ok := held[id]; ok && s.tombstone {
			w.newest[id] = got
		}
	}
}

// Restoring a backup that predates a collected tombstone resurrects nothing.
func TestRestoreAfterGCConverges(t *testing.T) {
	for _, origin := range three {
		t.Run("written in "+origin, func(t *testing.T) {
			inWorld(t, three, func(t *testing.T, w *world) {
				w.found(three...)
				for i := range 50 {
					w.write(origin, key(fmt.Sprint(i), 0), "v")
				}
				w.write("amber", key("first", 0), "")
				w.await("turns are taken", w.allCollected)
				birch := w.regions["birch"]
				copied := birch.backup()
				for i := range 40 {
					w.write(three[i%3], key(fmt.Sprint(i), 0), "")
				}
				w.converged()
				w.await("all deletions are forgotten", w.allCollected)
				joined := w.member("amber", "birch").Version

				w.restoreBackup("birch", copied)
				w.await("birch is found to have gone back", func() bool { return w.member("birch", "birch").Version != joined })
				w.await("all are complete", w.settled)
				w.write("birch", key("new", 0), "of birch")
				w.await("all deletions are forgotten", w.allCollected)
				w.converged()
			}, fastGC)
		})
	}
}

// restoreLostWrites restores writes lost in a rollback, as a diverged node does when it returns.
func (r *region) restoreLostWrites(had map[cluster.GroupID]*partition) {
	for _, group := range r.groups() {
		for at := (machine.PageRequest{WithTombstones: true}); ; {
			page, err := had[group].machine.Scan(at)
			if err != nil {
				r.t.Fatal(err)
			}
			for _, s := range page.Stored {
				merge := &command.Command{Kind: command.Merge, Key: s.Key, Version: s.Version, Item: s.Item}
				if result, err := r.partition(group).execute(merge); err != nil || result.Err != nil {
					r.t.Fatal(err, result.Err)
				}
			}
			if !page.More {
				break
			}
			at.Lo = append(slices.Clone(page.Last), 0)
		}
	}
}

// A region continues from rolled-back disks while one node is down, and that node later
// restores the lost writes. None is mistaken for a deleted item, even if tombstones were
// collected in between.
func TestDiskRollbackDuringGCLosesNothing(t *testing.T) {
	rollbacks := 3
	if testing.Short() {
		rollbacks = 1
	}
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprintf("late %v", late), func(t *testing.T) {
			inWorld(t, three, func(t *testing.T, w *world) {
				w.found(three...)
				birch := w.regions["birch"]
				birch.ahead.Store(int64(-time.Minute)) // what it writes looks old
				n := 0
				write := func(names ...string) {
					for range 100 {
						n++
						w.write(names[n%len(names)], key(fmt.Sprint(n), 0), "v")
						w.write(names[(n+1)%len(names)], key(fmt.Sprint(n-5), 0), "")
						w.pass(100 * time.Millisecond)
					}
				}
				cut := func(cut bool) {
					w.wan.cut("birch", "amber", cut)
					w.wan.cut("birch", "cedar", cut)
				}
				for range rollbacks {
					write(three...)
					birch.divided.Store(true)
					copied := birch.backup()
					write(three...)
					cut(true)
					write("birch")
					birch.mu.Lock()
					had := maps.Clone(birch.mu.partitions)
					birch.mu.Unlock()
					w.restoreBackup("birch", copied)
					cut(false)
					w.await("birch knows its table", func() bool { _, ok := birch.table(); return ok })
					birch.divided.Store(!late)
					for range 3 {
						write("amber", "cedar")
					}
					birch.restoreLostWrites(had)
					birch.divided.Store(false)
					w.await("all are complete", w.settled)
					write(three...)
					if late {
						w.allowResurrected()
					}
					w.converged()
				}
				w.await("all deletions are forgotten", w.allCollected)
				w.converged()
			}, fastGC)
		})
	}
}
