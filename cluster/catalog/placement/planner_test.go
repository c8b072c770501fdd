package placement

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
)

func TestCandidates(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutNode(&catalog.Node{ID: "d", Zone: "a"})
		})
		for want, o := range map[string]PlannerOptions{
			"abd":  {Discovery: clustertest.Live{"a", "b", "d"}},
			"abcd": {Discovery: clustertest.Live{"a", "b"}},
			"abc":  {Discovery: clustertest.Live{"a", "b"}, MultiRegion: true},
		} {
			ids := ""
			for _, node := range NewPlanner(o).Candidates(c.State()) {
				ids += string(node.ID)
			}
			if got := ids; got != want {
				t.Errorf("candidates = %v, want %v", got, want)
			}
		}
	})
}

func TestRequireRegionsIgnoresDrainedNodes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		pl := NewPlanner(PlannerOptions{MultiRegion: true})
		clustertest.Must(t, pl.RequireRegions(c.State()))
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutDeparture(&catalog.Departure{Node: "c", Store: "disk-c", Why: catalog.Drained})
		})
		clustertest.WantError(t, pl.RequireRegions(c.State()), "needs nodes in 3 regions")
	})
}
