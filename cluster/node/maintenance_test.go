package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestPurgeEmptiesTheStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		n := r.nodes["a"]
		table, err := n.UpdateTable(t.Context(), "orders", func(t *catalog.Table) error {
			t.StartStream("KEYS_ONLY", time.Now().UnixMilli())
			t.Epoch++
			return nil
		})
		if err != nil || len(table.Partitions) != 3 {
			t.Fatalf("%+v, %v", table, err)
		}
		if err := n.Maintenance.ApplySettings(t.Context(), table); err != nil {
			t.Fatal(err)
		}
		for i := range 20 {
			r.put("b", "orders", fmt.Sprint(i), "value")
		}
		req, deadline := command.TrimRequest{Target: command.PurgeStream}, time.Now().Add(time.Hour)
		if purged, more, err := n.Maintenance.Purge(t.Context(), table, req, deadline); err != nil || more || purged != 20 {
			t.Errorf("purged %d of 20 records: more %v, %v", purged, more, err)
		}
	})
}
