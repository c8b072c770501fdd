package replication_test

import (
	"fmt"
	"testing"
	"time"
)

// tombstones counts a region's tombstones.
func (r *region) tombstones() (n int64) {
	for _, id := range r.groups() {
		n += r.partition(id).machine.Meta().Tombstones
	}
	return n
}

// Without GC rounds, tombstones are kept until the last other replica is removed.
func TestTombstonesGoWithTheLastReplica(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		const items = 30
		for i := range items {
			w.write(three[i%3], key(fmt.Sprint(i), 1), "v")
		}
		w.converged()
		for i := range items {
			w.write(three[i%3], key(fmt.Sprint(i), 1), "")
		}
		w.write("amber", key("stays", 1), "v")
		w.converged()
		w.remove("amber", "cedar")
		w.passLong(time.Hour)
		if n := w.regions["amber"].tombstones(); n != items {
			t.Errorf("%d of %d tombstones are left beside another replica", n, items)
		}
		w.remove("amber", "birch")
		w.await("the tombstones are gone", func() bool { return w.regions["amber"].tombstones() == 0 })
		if held := w.regions["amber"].held(); len(held) != 1 {
			t.Errorf("amber holds %v", held)
		}
		// A region that rejoins starts from scratch.
		w.add("amber", "birch")
		w.write("birch", key("1", 1), "again")
		w.converged()
	}, tuned(func(c *config) { c.TurnEvery = 1000 * time.Hour }))
}
