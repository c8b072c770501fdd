package version

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestRaiseStopsAtTheOldestNode(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		o := Options{Identity: clustertest.Identity(t), Catalog: c, Logger: clustertest.Logger}
		clustertest.Must(t, o.Identity.Update(func(f *datadir.Record) { f.InitialMembers = []cluster.NodeID{"a", "d"} }))
		before := c.State().Region.Level
		clustertest.Must(t, New(o).Raise(t.Context(), c.State()))
		if got := c.State().Region.Level; got != before {
			t.Errorf("version before d registers = %v, want %v", got, before)
		}
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutNode(&catalog.Node{ID: "d", Level: command.MinVersion})
		})
		clustertest.Must(t, New(o).Raise(t.Context(), c.State()))
		if got := c.State().Region.Level; got != command.MinVersion {
			t.Errorf("version = %v, want %v", got, command.MinVersion)
		}
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "d", Level: command.NewestVersion}) })
		clustertest.Must(t, New(o).Raise(t.Context(), c.State()))
		if got := c.State().Region.Level; got != command.NewestVersion {
			t.Errorf("version after d is upgraded = %v, want %v", got, command.NewestVersion)
		}
	})
}

func TestAdoptIsDurableAndMonotonic(t *testing.T) {
	var fatal error
	o := Options{Identity: clustertest.Identity(t), Fatal: func(err error) { fatal = err }, Logger: clustertest.Logger}
	clustertest.Must(t, New(o).Adopt(catalog.Region{ID: "one", Level: command.NewestVersion}))
	clustertest.Must(t, New(o).Adopt(catalog.Region{ID: "one", Level: command.MinVersion}))
	if got := New(o).Current(); got != command.NewestVersion {
		t.Errorf("version after a restart = %v, want %v", got, command.NewestVersion)
	}
	clustertest.WantError(t, New(o).Adopt(catalog.Region{ID: "two"}), "earlier region")
	clustertest.WantError(t, fatal, "earlier region")
}

// An embedded node tells from its directory whether its cluster has migrated.
func TestAdoptWaitsUntilTheCatalogHasStoredTheMinimum(t *testing.T) {
	o := Options{Identity: clustertest.Identity(t), Logger: clustertest.Logger}
	clustertest.Must(t, o.Identity.Update(func(f *datadir.Record) { f.RegionID, f.ClusterVersion = "one", command.MinVersion-1 }))
	for _, migrating := range []bool{true, false} {
		clustertest.Must(t, New(o).Adopt(catalog.Region{ID: "one", Level: command.MinVersion, Migrating: migrating}))
		if f := o.Identity.Read(); f.Migrating() != migrating || New(o).Current() != command.MinVersion {
			t.Errorf("the catalog is migrating: %t, and the directory is at version %d", migrating, f.ClusterVersion)
		}
	}
}
