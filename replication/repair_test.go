package replication_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/replication/antientropy"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// repairCounter counts repairs from the log, because metrics reset when a node restarts.
type repairCounter struct {
	slog.Handler
	n atomic.Int64
}

func (m *repairCounter) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (m *repairCounter) WithAttrs([]slog.Attr) slog.Handler           { return m }

func (m *repairCounter) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "repair restored items") {
		r.Attrs(func(a slog.Attr) bool {
			if a.Key == "count" {
				m.n.Add(int64(a.Value.Uint64()))
			}
			return true
		})
	}
	return nil
}

// comparing enables frequent anti-entropy comparisons.
func comparing(m *repairCounter, more ...func(*config)) option {
	return tuned(func(c *config) {
		c.CompareEvery, c.Logger = time.Minute, slog.New(m)
		for _, f := range more {
			f(c)
		}
	})
}

// compared waits until all pairs of regions have been compared once more.
func (w *world) compared(names ...string) {
	w.t.Helper()
	since := time.Now()
	w.await("the regions are compared", func() bool {
		for i, name := range names {
			for _, other := range names[i+1:] {
				last := w.regions[name].lastCompared(other)
				if !last.Add(-time.Duration(w.regions[name].ahead.Load())).After(since) {
					return false
				}
			}
		}
		return true
	})
}

// lastCompared returns when a region was last compared with one whose name sorts later.
func (r *region) lastCompared(other string) (last time.Time) {
	t, ok := r.table()
	if !ok {
		return last
	}
	for _, n := range r.nodes {
		if replicator := n.replicator.Load(); replicator != nil {
			if at := replicator.Repairer().Compared()[antientropy.Pair{Region: other, TableID: t.Global.ID}]; at.After(last) {
				last = at
			}
		}
	}
	return last
}

// rawKey returns the engine key of an item.
func (r *region) rawKey(k item.Item) []byte {
	t, ok := r.table()
	if !ok {
		r.t.Fatal("no table")
	}
	key, err := t.EncodeKey(k)
	if err != nil {
		r.t.Fatal(err)
	}
	return append(append(binary.BigEndian.AppendUint64(nil, uint64(t.Find(key).Group)), 'i'), key...)
}

// record returns an item's raw engine value. damage silently replaces it, or deletes it if
// given nil.
func (r *region) record(k item.Item) []byte {
	record, err := r.engine.Get(r.rawKey(k))
	if err != nil {
		r.t.Fatal(err)
	}
	return slices.Clone(record)
}

func (r *region) damage(k item.Item, record []byte) {
	var b engine.Batch
	if record == nil {
		b.Delete(r.rawKey(k))
	} else {
		b.Put(r.rawKey(k), record)
	}
	if err := r.engine.Commit(&b); err != nil {
		r.t.Fatal(err)
	}
}

// Repair restores lost items, updates and deletes, whichever region wrote them.
func TestDamageIsRepaired(t *testing.T) {
	origins := three
	if testing.Short() {
		origins = []string{"birch"} // it starts the comparisons with one region, and answers the other's
	}
	for _, origin := range origins {
		for _, victim := range three {
			t.Run(origin+"'s in "+victim, func(t *testing.T) {
				var m repairCounter
				inWorld(t, three, func(t *testing.T, w *world) {
					w.found(three...)
					for i := range 100 {
						w.write(origin, key(fmt.Sprint(i), 0), "v")
					}
					w.converged()
					r := w.regions[victim]
					older := [][]byte{r.record(key("1", 0)), r.record(key("2", 0))}
					w.write(origin, key("1", 0), "newer")
					w.write(origin, key("2", 0), "")
					w.converged()
					w.pass(time.Minute)
					w.compared(three...)
					if n := m.n.Load(); n != 0 {
						t.Fatalf("%d items were mended before there was damage", n)
					}
					r.damage(key("0", 0), nil)
					r.damage(key("1", 0), older[0])
					r.damage(key("2", 0), older[1])
					if w.difference() == "" {
						t.Fatal("the damage makes no difference")
					}
					w.compared(three...)
					w.compared(three...)
					w.converged()
					if n := m.n.Load(); n != 3 {
						t.Errorf("%d items were mended of 3", n)
					}
				}, comparing(&m))
			})
		}
	}
}

// A tombstone that only one region has collected is not a difference.
func TestRepairIgnoresCollectedTombstones(t *testing.T) {
	var m repairCounter
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found(three[:2]...)
		for i := range 20 {
			w.write("amber", key(fmt.Sprint(i), 0), "v")
			w.write("amber", key(fmt.Sprint(i), 0), "")
		}
		w.converged()
		for i := range 20 {
			w.regions[three[i%2]].damage(key(fmt.Sprint(i), 0), nil)
		}
		w.pass(time.Minute)
		w.compared(three[:2]...)
		w.compared(three[:2]...)
		for _, name := range three[:2] {
			if n := len(w.regions[name].held()); n != 10 {
				t.Errorf("%s remembers %d deletions, of which it had forgotten half", name, n)
			}
		}
		if n := m.n.Load(); n != 0 {
			t.Errorf("%d were mended", n)
		}
	}, comparing(&m, func(c *config) { c.TurnEvery = 1000 * time.Hour }))
}

// The last writes of a permanently lost region reached only one other region. All remaining
// regions receive and keep them.
func TestLostForGood(t *testing.T) {
	var m repairCounter
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		w.converged()
		w.wan.cut("cedar", "birch", true)
		for i := range 20 {
			w.write("cedar", key(fmt.Sprint(i), 0), "last words")
		}
		w.await("amber has them", func() bool { return len(w.regions["amber"].held()) == 20 })
		w.wan.cut("cedar", "amber", true)
		left := three[:2]
		for _, name := range left {
			remotes := w.remotes(name)
			delete(remotes, "cedar")
			for _, n := range w.regions[name].nodes {
				n.stop()
				n.start(remotes, w.tune)
			}
		}
		if n := len(w.regions["birch"].held()); n != 0 {
			t.Fatalf("birch has %d of them already", n)
		}
		if err := w.regions["birch"].coordinator().Tables().RemoveReplica(t.Context(), tableName, "cedar"); err != nil {
			t.Fatal(err)
		}
		w.await("birch has them, too", func() bool { return len(w.regions["birch"].held()) == 20 })
		w.compared(left...)
		if n := m.n.Load(); n != 0 {
			t.Errorf("%d items were mended where nothing was damaged", n)
		}
		w.regions["birch"].damage(key("7", 0), nil)
		w.compared(left...)
		w.compared(left...)
		if n := len(w.regions["birch"].held()); n != 20 || m.n.Load() != 1 {
			t.Errorf("birch has %d of 20 items, %d were mended", n, m.n.Load())
		}
	}, comparing(&m))
}

// A long outage or a change of the replica set triggers a comparison ahead of schedule.
func TestComparedWhenItMatters(t *testing.T) {
	var m repairCounter
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		w.pass(time.Minute)
		w.wan.cut("amber", "birch", true)
		w.pass(15 * time.Minute) // an outage is long after 10
		w.write("amber", key("1", 0), "apart")
		w.write("birch", key("1", 0), "apart, too")
		w.wan.cut("amber", "birch", false)
		w.compared(three[:2]...)
		w.remove("amber", "cedar")
		w.compared(three[:2]...)
		w.converged()
		if n := m.n.Load(); n != 0 {
			t.Errorf("%d items were mended", n)
		}
	}, comparing(&m, func(c *config) { c.CompareEvery = 10_000 * time.Hour }))
}

// TestVerifyReplication runs an on-demand comparison.
func TestVerifyReplication(t *testing.T) {
	var m repairCounter
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		for i := range 30 {
			w.write(three[i%3], key(fmt.Sprint(i), 0), "v")
		}
		w.converged()
		w.pass(time.Minute)
		w.regions["birch"].damage(key("0", 0), nil) // of amber
		w.regions["cedar"].damage(key("1", 0), nil) // of birch
		verify := func(name string) (v antientropy.Verified) {
			r := w.regions[name].nodes[0].replicator.Load().Repairer()
			for !v.Done {
				var err error
				if v, err = r.Verify(t.Context(), tableName, v.Run); err != nil {
					t.Fatal(err)
				}
			}
			return v
		}
		v := verify("birch")
		want := []antientropy.Result{{Region: "amber", Items: 29, Local: 1}, {Region: "cedar", Items: 30, Remote: 1}}
		if !slices.Equal(v.Results, want) {
			t.Errorf("%+v, want %+v", v.Results, want)
		}
		w.converged()
		for _, name := range three {
			for _, result := range verify(name).Results {
				if result.Items != 30 || result.Local+result.Remote > 0 || result.Failure != "" {
					t.Errorf("%s once more: %+v", name, result)
				}
			}
		}
		w.wan.cut("birch", "cedar", true)
		w.pass(time.Minute)
		if v := verify("birch"); v.Results[0].Failure != "" || v.Results[1].Failure == "" {
			t.Errorf("while cedar cannot be reached: %+v", v.Results)
		}
		if _, err := w.regions["birch"].nodes[0].replicator.Load().Repairer().Verify(t.Context(), "other", ""); err == nil {
			t.Error("a table that is not there was compared")
		}
	}, comparing(&m, func(c *config) { c.CompareEvery = -1 }))
}

// Comparisons detect a region that acknowledges some items without storing them.
func TestComparisonsNotice(t *testing.T) {
	var m repairCounter
	loses := func(w *world) { w.regions["birch"].faults = machine.Faults{LoseMerges: true} }
	inWorld(t, three, func(t *testing.T, w *world) {
		w.found(three...)
		for i := range 100 {
			w.write(three[i%3], key(fmt.Sprint(i), 0), "v")
			w.pass(time.Millisecond)
		}
		w.await("everything is shipped", w.quiet)
		if w.difference() == "" {
			t.Fatal("nothing was lost")
		}
		w.await("all is there again", func() bool { return w.difference() == "" })
		if m.n.Load() == 0 {
			t.Error("nothing was mended")
		}
	}, comparing(&m), loses)
}
