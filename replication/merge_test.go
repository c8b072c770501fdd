package replication_test

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// In these tests a write is hidden if it is merged into a state with a newer version.

var merged = key("merged", 0)

// noRepair keeps anti-entropy from making up for what a sender has missed.
var noRepair = tuned(func(c *config) { c.CompareEvery = -1 })

// createMerging creates a table with attribute-level merge and the counter n.
func (w *world) createMerging(names ...string) {
	w.found(names...)
	for _, name := range names {
		w.configureMerge(name)
	}
}

// configureMerge stands in for the maintenance that gives partitions their settings.
func (w *world) configureMerge(name string) {
	r := w.regions[name]
	for _, group := range r.groups() {
		settings := command.Settings{Epoch: 1000, MergeAttributes: true, RevisedMerge: true, Counters: []string{"n"}}
		result, err := r.partition(group).execute(&command.Command{Kind: command.Configure, Settings: settings})
		if err != nil || result.Err != nil {
			w.t.Fatal(err, result.Err)
		}
	}
}

// update applies an expression, which may use :one and :region. A later update gets a newer version.
func (w *world) update(name string, k item.Item, expression string) {
	w.t.Helper()
	values := map[string]item.Value{":one": item.Num(item.NumberFromInt(1)), ":region": item.String(name)}
	u, err := expr.ParseUpdate(expression, &expr.Bindings{Values: values})
	w.must(err)
	if result := w.execute(name, k, command.Command{Kind: command.Update, Item: item.Encode(k), Update: u}); result.Err != nil {
		w.t.Fatal(result.Err)
	}
	w.pass(2 * time.Millisecond)
}

// count increments the counter, and sets the region's own attribute.
func (w *world) count(name string, k item.Item) {
	w.t.Helper()
	w.update(name, k, "ADD n :one SET "+name+" = :region")
}

// counted returns the item that count leaves.
func counted(k item.Item, n int64, regions ...string) string {
	k = k.With("n", item.Num(item.NumberFromInt(n)))
	for _, name := range regions {
		k = k.With(name, item.String(name))
	}
	return string(item.Encode(k))
}

func (r *region) state(k item.Item) state { return r.held()[string(item.Encode(k))] }

func (w *world) awaitItem(name string, k item.Item, want string) {
	w.t.Helper()
	w.await(fmt.Sprintf("%s has %q", name, want), func() bool { return w.regions[name].state(k).item == want })
}

// expectItem checks that all replicas have an item with one version, once replication has caught up.
func (w *world) expectItem(k item.Item, want string) {
	w.t.Helper()
	w.await("everything is shipped", w.quiet)
	first := w.regions[w.names[0]].state(k)
	for _, name := range w.names {
		if _, ok := w.regions[name].table(); !ok {
			continue
		}
		if got := w.regions[name].state(k); got.item != want || got.version != first.version {
			w.t.Fatalf("%s has %q at %v, want %q at %v", name, got.item, got.version, want, first.version)
		}
	}
}

func TestBackfillOfMergedItems(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.createMerging("amber", "birch")
		// Only amber has its first write, and the version is birch's.
		w.regions["birch"].setRefuse(true)
		w.count("amber", merged)
		w.count("birch", merged)
		w.pass(time.Minute)

		const items, rounds = 20, 30
		var clients sync.WaitGroup
		defer clients.Wait()
		for _, name := range three[:2] {
			clients.Go(func() {
				for i := range items * rounds {
					w.count(name, key("busy", int64(i%items)))
					w.pass(20 * time.Millisecond)
				}
			})
		}
		w.pass(time.Second)
		w.must(w.tables("amber").AddReplica(t.Context(), tableName, "cedar", schema.Overrides{}))
		w.await("the backfill", func() bool { _, ok := w.regions["cedar"].table(); return ok && w.settled() })
		if got := w.regions["cedar"].state(merged).item; got != counted(merged, 2, "amber", "birch") {
			t.Errorf("the new replica serves %q", got)
		}
		w.configureMerge("cedar")
		for i := range int64(items) {
			w.count("cedar", key("busy", i))
		}
		w.regions["birch"].setRefuse(false)
		clients.Wait()
		for i := range int64(items) {
			w.expectItem(key("busy", i), counted(key("busy", i), 2*rounds+1, three...))
		}
	}, noRepair)
}

func TestHiddenWriteOfADepartedRegionIsPassedOn(t *testing.T) {
	for _, newer := range three[:2] {
		t.Run("hidden by "+newer, func(t *testing.T) {
			inWorld(t, three, func(t *testing.T, w *world) {
				w.createMerging(three...)
				w.isolate("cedar", true)
				w.count("cedar", merged)
				w.count(newer, merged)
				w.pass(5 * time.Second)
				w.wan.cut("cedar", "amber", false)
				want := counted(merged, 2, "cedar", newer)
				w.awaitItem("amber", merged, want)
				w.isolate("cedar", true)
				w.must(w.deleteReplica("cedar", "cedar"))
				w.must(w.tables("cedar").ForceDelete(t.Context(), tableName, "cedar"))
				w.awaitGone("cedar")
				if w.regions["birch"].state(merged).item == want {
					t.Fatal("birch has the write already")
				}
				w.isolate("cedar", false)
				w.await("the departure", func() bool { return !w.member("amber", "cedar").Present && w.settled() })
				w.pass(time.Second) // senders are replaced
				w.expectItem(merged, want)
			}, noRepair)
		})
	}
}

func TestIncrementsAfterPartialTombstoneGC(t *testing.T) {
	for _, collected := range [][]string{{"amber"}, {"birch"}, {"amber", "cedar"}} {
		t.Run(strings.Join(collected, " and "), func(t *testing.T) {
			var m repairCounter
			inWorld(t, three, func(t *testing.T, w *world) {
				w.createMerging(three...)
				for _, name := range three {
					w.update(name, merged, "ADD n :one SET stale = :region")
				}
				w.await("everything is shipped", w.quiet)
				w.execute("birch", merged, command.Command{Kind: command.Delete})
				w.expectItem(merged, "")
				for _, name := range collected {
					w.regions[name].damage(merged, nil)
				}
				for _, name := range three {
					w.count(name, merged) // faster than the links
				}
				w.expectItem(merged, counted(merged, 3, three...))
				w.pass(time.Minute)
				w.compared(three...)
				if n := m.n.Load(); n != 0 {
					t.Errorf("%d items were repaired", n)
				}
			}, comparing(&m, func(c *config) { c.TurnEvery = 1000 * time.Hour }))
		})
	}
}

func TestSplitDuringABacklogOfMergedItems(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.createMerging(three[:2]...)
		amber, birch := w.regions["amber"], w.regions["birch"]
		w.pass(5 * time.Second) // the cursors are stored
		const items = 40
		countAll := func(name string) {
			for i := range items {
				w.count(name, key(fmt.Sprint(i), 0))
			}
		}
		birch.setRefuse(true)
		countAll("amber")
		countAll("birch")
		w.pass(5 * time.Second) // amber's backlog is now hidden
		amber.split(0x80)()
		amber.split(0x40)()
		birch.split(0x20)()
		countAll("birch")
		w.pass(5 * time.Second)
		birch.setRefuse(false)
		w.await("everything is shipped", w.quiet)
		// The children have inherited the settings.
		w.isolate("amber", true)
		countAll("amber")
		countAll("birch")
		w.isolate("amber", false)
		for i := range items {
			k := key(fmt.Sprint(i), 0)
			w.expectItem(k, counted(k, 5, "amber", "birch"))
		}
	}, noRepair)
}

func (n *node) Barrier(_ context.Context, group cluster.GroupID) (uint64, error) {
	return n.region.partition(group).machine.Meta().NextSeq - 1, nil
}

func (n *node) AskWatermarks(_ context.Context, q link.WatermarkQuery) iter.Seq[replication.PartitionWatermark] {
	var all []replication.PartitionWatermark
	for _, other := range n.region.nodes {
		if r := other.replicator.Load(); r != nil {
			replies := make(chan []replication.PartitionWatermark, 1)
			r.ServeWatermarks(q, func(some []replication.PartitionWatermark) { replies <- some })
			all = append(all, <-replies...)
		}
	}
	return slices.Values(all)
}

func TestWatermarkWaitsForAHiddenWrite(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.createMerging(three[:2]...)
		birch := w.regions["birch"]
		passed := func(at time.Time) bool {
			table, _ := birch.table()
			asked := time.Now()
			all, err := birch.coordinator().Watermarks(t.Context(), "amber", link.WatermarkQuery{Target: "birch"})
			mark := all[replication.WatermarkKey(table.Global)]
			return err == nil && mark.Known && asked.Add(-mark.Age).After(at)
		}
		birch.setRefuse(true)
		w.count("amber", merged)
		w.count("birch", merged)
		written, want := time.Now(), counted(merged, 2, "amber", "birch")
		w.awaitItem("amber", merged, want)
		for range 10 {
			if w.pass(time.Second); passed(written) {
				t.Fatal("the watermark has passed a write that birch lacks")
			}
		}
		birch.setRefuse(false)
		w.await("the watermark", func() bool { return passed(written) })
		if got := birch.state(merged).item; got != want {
			t.Errorf("birch has %q behind its watermark", got)
		}
	}, tuned(func(c *config) { c.CompareEvery = -1 }))
}

func TestConflictLogNamesTheAttribute(t *testing.T) {
	inWorld(t, three, func(t *testing.T, w *world) {
		w.createMerging(three...)
		w.update("amber", merged, "ADD n :one SET amber = :region, title = :region")
		w.update("birch", merged, "ADD n :one SET birch = :region, title = :region")
		w.expectItem(merged, counted(merged.With("title", item.String("birch")), 2, "amber", "birch"))
		table, _ := w.regions["cedar"].table()
		log, err := w.regions["cedar"].coordinator().Conflicts(t.Context(), table, "amber", "")
		if err != nil || len(log.Conflicts) != 1 {
			t.Fatalf("got %+v, %v", log, err)
		}
		c := log.Conflicts[0]
		lost, _, err := c.Item.Attribute("title")
		if err != nil || lost.Str() != "amber" || c.Lost.Region != "amber" || c.Won.Region != "birch" || !slices.Equal(c.Attributes, []string{"title"}) {
			t.Errorf("got %+v, %v", c, err)
		}
	})
}
