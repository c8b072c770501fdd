package node_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// copyOf stops a node, copies its disk and starts it again.
func (r *region) copyOf(id cluster.NodeID) (dir string) {
	r.t.Helper()
	r.stop(id)
	dir = r.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(r.dirs[id])); err != nil {
		r.t.Fatal(err)
	}
	r.start(3, id)
	r.isReady(id)
	return dir
}

func (r *region) isReady(ids ...cluster.NodeID) {
	r.t.Helper()
	for _, id := range ids {
		why := ""
		for range 20 {
			if why = r.unready(id); why == "" {
				break
			}
		}
		if why != "" {
			r.t.Fatalf("%s is not ready: %s", id, why)
		}
	}
}

// launch starts a node that may have to wait for others.
func (r *region) launch(id cluster.NodeID) {
	r.t.Helper()
	n, err := r.open(id, 3)
	if err != nil {
		r.t.Fatal(err)
	}
	r.nodes[id] = n
	go func() { _ = n.Start(r.t.Context()) }()
}

func (r *region) holds(at cluster.NodeID, what string, from, to int) {
	r.t.Helper()
	for i := from; i < to; i++ {
		if got := r.get(at, "orders", fmt.Sprint(i)); got != what {
			r.t.Fatalf("item %d is %q, %q was acknowledged", i, got, what)
		}
	}
}

// reaches waits until a node's own peer has an item.
func (r *region) reaches(id cluster.NodeID, key, what string) {
	r.t.Helper()
	for range 1000 {
		if r.read(id, "orders", key, false) == what {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	r.t.Fatalf("node %s does not get item %s", id, key)
}

// One disk is rolled back to before a write that the third node has missed. These two nodes must not continue
// without the one that has the write.
func TestRolledBackDiskDecidesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		r.isReady(abc...)
		old := r.copyOf("b")
		r.stop("a")
		for i := range 10 {
			r.put("b", "orders", fmt.Sprint(i), "new")
		}
		r.stop("c")
		r.stop("b")
		r.dirs["b"] = old
		for range 2 { // the node remembers the rollback across a second start
			r.launch("b")
			r.launch("a")
			time.Sleep(20 * time.Second)
			if why := r.unready("b"); !strings.Contains(why, "disk rollback detected") || !strings.Contains(why, "start [c]") {
				t.Errorf("b, which was put back, says %q", why)
			}
			if why := r.unready("a"); why == "" {
				t.Error("a is ready though nobody who answers has the last writes")
			}
			r.stop("a")
			r.stop("b")
		}
		r.launch("b")
		r.launch("a")
		r.launch("c")
		r.isReady(abc...)
		r.holds("b", "new", 0, 10)

		// Once it has caught up, it counts toward the quorum again.
		r.stop("c")
		r.put("a", "orders", "0", "newer")
		r.holds("b", "newer", 0, 1)
	})
}

// All disks are rolled back, each to a different time. No write in the newest copy is lost, whichever node starts
// first.
func TestAllDisksRolledBackToDifferentMoments(t *testing.T) {
	for _, order := range [][]cluster.NodeID{{"a", "b", "c"}, {"a", "c", "b"}, {"c", "b", "a"}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRegion(t)
				defer r.stopAll()
				r.start(3, abc...)
				r.table("a", "orders")
				r.isReady(abc...)
				copies := map[cluster.NodeID]string{}
				for i, id := range abc {
					copies[id] = r.copyOf(id)
					if i < 2 {
						r.put("c", "orders", fmt.Sprint(i), "kept")
						r.reaches("c", fmt.Sprint(i), "kept") // two others are enough for an answer
					}
				}
				r.put("c", "orders", "2", "forgotten by all")
				for _, id := range abc {
					r.stop(id)
				}
				for _, id := range order {
					r.dirs[id] = copies[id]
					r.launch(id)
					time.Sleep(15 * time.Second)
				}
				r.isReady(abc...)
				r.holds("a", "kept", 0, 2)
			})
		})
	}
}

// No running node knows that a disk was rolled back, so the region continues without the node that has the last
// writes. When that node returns, it restores them.
func TestWhatTheRegionHasLostIsGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		for i := range 10 {
			r.put("a", "orders", fmt.Sprint(i), "old")
		}
		r.isReady(abc...)
		r.stop("a")
		old := r.copyOf("b")
		for i := range 10 {
			r.put("b", "orders", fmt.Sprint(i), "new")
		}
		r.stop("c")
		r.stop("b")
		r.dirs["b"] = old
		r.start(3, "a", "b")
		r.holds("a", "old", 0, 10)
		for i := range 5 {
			r.put("a", "orders", fmt.Sprint(i), "newest")
		}
		r.launch("c")
		r.isReady(abc...)
		for _, id := range abc {
			r.holds(id, "newest", 0, 5)
			r.holds(id, "new", 5, 10)
		}
		r.stop("a") // c counts again
		r.put("c", "orders", "5", "newest")
	})
}

// Writes that cannot be restored, because the region has no such table, stay on the node and can be read there.
func TestATableThatTheRegionHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		r.isReady(abc...)
		r.stop("a")
		old := r.copyOf("b")
		r.table("b", "lost")
		r.put("b", "lost", "1", "kept")
		time.Sleep(15 * time.Second)
		r.stop("c")
		r.stop("b")
		r.dirs["b"] = old
		r.start(3, "a", "b")
		r.put("a", "orders", "1", "new")
		// Until the catalog has a leader without c, c can win the election, and nothing is lost.
		r.isReady("a", "b")
		r.launch("c")
		time.Sleep(30 * time.Second)
		if why := r.unready("c"); !strings.Contains(why, "catalog was rolled back") {
			t.Errorf("c, which has a table that nobody knows, says %q", why)
		} else if strings.Contains(why, "orders") || strings.Contains(why, "lost") {
			t.Errorf("the health check, which is anonymous, names tables: %q", why)
		}
		r.holds("a", "new", 1, 2)
		c := r.nodes["c"].Router()
		table := r.nodes["c"].Catalog().State().Tables["lost"]
		if table == nil {
			t.Fatal("c does not know the table any more")
		}
		_, k := key(t, table, "1")
		if e, err := c.Get(t.Context(), table, k, false); err != nil || e == nil {
			t.Errorf("the item cannot be read: %v", err)
		}
	})
}
