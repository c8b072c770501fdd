package lifecycle

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestIdleStreamsOfEarlierReleasesStart(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		global := &catalog.Global{ID: "g", Members: map[string]catalog.Member{"eu": {Present: true}, "us": {Present: true}}}
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutTable(&catalog.Table{Table: schema.Table{Name: "global", ID: "1", CreatedMillis: 7}, Status: catalog.Active, Global: global})
			x.PutTable(&catalog.Table{Table: schema.Table{Name: "deleting", ID: "2"}, Status: catalog.Deleting, Global: global})
			x.PutTable(&catalog.Table{Table: schema.Table{Name: "regional", ID: "3"}, Status: catalog.Active})
		})
		old := c.State()
		reported, _ := old.Tables["global"].VisibleStream()
		tm := New(Options{Catalog: c, Logger: clustertest.Logger})
		for range 2 { // as two successive leaders do
			clustertest.Must(t, tm.StartIdleStreams(t.Context(), old))
		}
		for name, table := range c.State().Tables {
			if name != "global" && len(table.Streams) > 0 {
				t.Errorf("table %s got a stream", name)
			}
		}
		got := c.State().Tables["global"]
		if len(got.Streams) != 1 || got.Streams[0] != *reported || got.Epoch != 1 || got.Status != catalog.Active {
			t.Errorf("got %+v at epoch %d, %s; want the reported stream %+v", got.Streams, got.Epoch, got.Status, reported)
		}
	})
}
