package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A node joins, and a region is recovered, with a catalog that exceeds a page and a transaction.
func TestLargeCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		time.Sleep(5 * time.Second) // for the cluster version
		const tables = 6
		active := catalog.Member{Present: true, Status: catalog.ReplicaActive}
		for i := range tables {
			table := schema.Table{Name: fmt.Sprint("table", i), Partition: schema.KeyAttribute{Name: "id", Kind: item.S}, PretendedKey: strings.Repeat("k", 800_000)}
			global := &catalog.Global{ID: table.Name, Members: map[string]catalog.Member{"eu": active, "us": active}}
			if _, err := r.nodes["a"].CreateTable(t.Context(), table, global); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		r.stopAll()
		r.recover("a")
		r.start(3, "a")
		r.start(3, "d")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s, err := r.nodes["d"].Catalog().Await(ctx, func(s *catalog.State) bool { return len(s.Tables) == tables })
		if err != nil {
			t.Fatal(err)
		}
		for name, table := range s.Tables {
			if got := table.Global.Members["eu"].Status; got != catalog.ReplicaCreating {
				t.Errorf("%s: the recovered replica is %s", name, got)
			}
		}
	})
}
