package node_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// TestStreamsOutliveTheirTable checks that a stream stays readable after its table is deleted and the name is
// reused. The items are deleted at once, and the stream after a day.
func TestStreamsOutliveTheirTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.awaitClusterVersion("a", command.NewestVersion)
		n := r.nodes["a"]
		_, err := n.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error {
			t.StartStream("KEYS_ONLY", time.Now().UnixMilli())
			t.AddIndex(schema.Index{Name: "values", Partition: []schema.KeyAttribute{{Name: "v", Kind: item.S}}, Projection: schema.ProjectAll})
			t.Epoch++
			t.Status = catalog.Updating
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		await := func(what string, ok func(*catalog.State) bool) *catalog.State {
			s, err := n.Catalog().Await(ctx, ok)
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			return s
		}
		s := await("the stream is on", func(s *catalog.State) bool { return s.Tables["orders"].Status == catalog.Active })
		id := s.Tables["orders"].ID
		for i := range 20 {
			r.put("b", "orders", fmt.Sprint(i), "value")
		}
		r.drop("c", "orders")
		r.table("b", "orders")
		past := await("the old table is of the past", func(s *catalog.State) bool { return s.Past[id] != nil }).Past[id]
		time.Sleep(10 * time.Second)
		events := 0
		for _, p := range past.Partitions {
			found, err := n.Router().Events(ctx, p, dispatch.EventsRequest{From: 1, Limit: 100, MaxBytes: 1 << 20})
			if err != nil || len(found.Streams) != 1 || found.Streams[0].End == 0 {
				t.Errorf("the stream of a deleted table goes on: %+v, %v", found.Streams, err)
			}
			events += len(found.Events)
			if g, ok := n.Host().Group(p.Group); ok {
				if m := g.Machine().Meta(); m.Items != 0 {
					t.Errorf("%d items of a deleted table are still there", m.Items)
				}
				if strays, err := g.Machine().StaleIndexEntries(10); err != nil || len(strays) > 0 {
					t.Errorf("%d entries of its index are still there, %v", len(strays), err)
				}
			}
		}
		if events != 20 {
			t.Errorf("the stream has %d records, want 20", events)
		}
		err = n.Catalog().Update(ctx, func(t *catalog.Txn) error {
			old := *t.State().Past[id]
			old.StopStream(time.Now().Add(-25 * time.Hour).UnixMilli())
			t.RetireTable(&old)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		s = await("the stream ends after a day", func(s *catalog.State) bool { return s.Past[id] == nil })
		for _, p := range past.Partitions {
			if s.Groups[p.Group] != nil {
				t.Errorf("partition %v is still there", p.Group)
			}
		}
	})
}
