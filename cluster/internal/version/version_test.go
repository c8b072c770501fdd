package version

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/internal/clustertest"
	"github.com/roundtabledb/roundtable/cluster/internal/datadir"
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
			x.PutNode(&catalog.Node{ID: "d", Level: command.ThirdLevel})
		})
		clustertest.Must(t, New(o).Raise(t.Context(), c.State()))
		if got := c.State().Region.Level; got != command.ThirdLevel {
			t.Errorf("version = %v, want %v", got, command.ThirdLevel)
		}
	})
}

func TestAdoptIsDurableAndMonotonic(t *testing.T) {
	var fatal error
	o := Options{Identity: clustertest.Identity(t), Fatal: func(err error) { fatal = err }, Logger: clustertest.Logger}
	clustertest.Must(t, New(o).Adopt(catalog.Region{ID: "one", Level: command.SixthLevel}))
	clustertest.Must(t, New(o).Adopt(catalog.Region{ID: "one", Level: command.ThirdLevel}))
	if got := New(o).Current(); got != command.SixthLevel {
		t.Errorf("version after a restart = %v, want %v", got, command.SixthLevel)
	}
	clustertest.WantError(t, New(o).Adopt(catalog.Region{ID: "two"}), "earlier region")
	clustertest.WantError(t, fatal, "earlier region")
}
