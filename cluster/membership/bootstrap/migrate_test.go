package bootstrap

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestNewNodeDoesNotMigrateAHeldRegion(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		const old = command.MinVersion - 1
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutRegion(&catalog.Region{ID: "one", Level: old})
			x.PutNode(x.State().Nodes["b"].LimitedTo(old))
		})
		o := Options{ID: "d", MaxVersion: command.NewestVersion, Identity: clustertest.Identity(t), Catalog: c}
		clustertest.WantError(t, New(o).register(t.Context()), "do not offer: b.")
		if !c.State().Region.Migrating {
			t.Error("the region was migrated")
		}

		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutRegion(&catalog.Region{ID: "one", Level: command.MinVersion}) })
		if err := checkMigration(c.State(), &catalog.Node{ID: "d"}, o.Identity.Read()); err != nil {
			t.Errorf("an absent node keeps a new one out of a migrated region: %v", err)
		}
	})
}
