package integration

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A table becomes ACTIVE without waiting for a backfill, so no item may arrive before the indexes.
func TestPartitionsHaveIndexesBeforeFirstItem(t *testing.T) {
	processtest.Run(t, processtest.Options{Partitions: 8}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu").Node()
		loader, key := restore.NewLoader(n), schema.KeyAttribute{Name: "pk", Kind: item.S}
		for i := range 5 {
			definition := schema.Table{Name: fmt.Sprint("copy-", i), Partition: key, Attributes: []schema.KeyAttribute{key}, BillingMode: schema.PayPerRequest}
			definition.AddIndex(schema.Index{Name: "by-owner", Partition: []schema.KeyAttribute{{Name: "owner", Kind: item.S}}, Projection: schema.ProjectAll})
			table, err := loader.Create(t.Context(), definition, catalog.Loading{Job: "none"}, 0)
			must.Succeed(t, err)
			w, err := loader.NewWriter(t.Context(), table.ID)
			must.Succeed(t, err)
			w.Close()
			for _, p := range w.Table().Partitions {
				if g, ok := n.Host().Group(p.Group); !ok || g.Machine().Meta().Settings == nil {
					t.Fatalf("a partition of %s has no index definitions", table.Name)
				}
			}
		}
	})
}
