package rebalance

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

type fakeLoad struct{ poll *load.Snapshot }

func (f *fakeLoad) Latest() *load.Snapshot { return f.poll }

// Three groups start on a, b and c, which is down. Node d is empty, and in the zone of b.
func TestSpreadingByLoad(t *testing.T) {
	polled := &load.Snapshot{Time: time.Unix(1, 0), Period: time.Second, Groups: map[cluster.GroupID]load.Group{
		10: {Leader: "a"}, 11: {Leader: "a"}, 12: {Leader: "a", Size: load.Size{Bytes: 200e6}},
	}}
	for name, test := range map[string]struct {
		poll        *load.Snapshot
		multiRegion bool
		want        string
	}{
		"before the first poll": {nil, false, "[a b c] [a b c] [a b c]"},
		"with load":             {polled, false, "[d a c] [d a c] [a b c]"},
		"multi-region":          {polled, true, "[a d c] [a d c] [a b c]"},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
				clustertest.Update(t, c, func(x *catalog.Txn) {
					x.PutRegion(&catalog.Region{ID: "eu"})
					x.PutNode(&catalog.Node{ID: "d", Zone: "b", Store: "disk-d"})
					for id := range polled.Groups {
						x.PutPartition(&catalog.Partition{Group: id, Peers: x.State().Groups[cluster.CatalogGroup].Peers, NextReplica: 4})
					}
				})
				rb := newRebalancer(c, &fakeCluster{snapshot: status.GroupSnapshot{Settled: map[cluster.GroupID]bool{10: true, 11: true, 12: true}}})
				rb.opts.Load, rb.opts.MultiRegion = &fakeLoad{test.poll}, test.multiRegion
				for range 3 {
					clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
				}
				groups := c.State().Groups
				if got := fmt.Sprint(groups[10].Nodes(), groups[11].Nodes(), groups[12].Nodes()); got != test.want {
					t.Errorf("peers = %s, want %s", got, test.want)
				}
			})
		})
	}
}
