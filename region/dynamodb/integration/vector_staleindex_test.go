package integration

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

// SDKs do not retry a ValidationException, so a node that has missed an index must not deny it.
func TestStaleCatalogDoesNotDenyIndex(t *testing.T) {
	var stale atomic.Bool
	o := processtest.Options{Regions: map[string]int{"eu": 3}, Configure: func(c *process.Config) {
		c.Node.Tap = func(m transport.Message) transport.Verdict {
			ofCatalog := m.Group == cluster.CatalogGroup || m.Method == transport.Catalog
			return transport.Verdict{Drop: stale.Load() && ofCatalog && (m.To == "eu-3" || m.From == "eu-3")}
		}
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		first, behind := d.At("eu-1"), d.At("eu-3")
		first.CreateTable("docs")
		first.Put("docs", points(1)...)
		stale.Store(true)
		time.Sleep(10 * time.Second) // for an election
		must.Succeed(t, createVectorIndex(t, first, "near"))
		if behind.Record("docs").VectorIndex("near") != nil {
			t.Fatal("the catalog is not stale")
		}
		_, err := search(t, behind.Client, "docs", "near")
		expectError(t, err, "InternalServerError")
		stale.Store(false)
		awaitScores(t, d, "eu-3", "docs", "near", 1)
		_, err = search(t, behind.Client, "docs", "other")
		expectError(t, err, "does not have the specified index")
	})
}
