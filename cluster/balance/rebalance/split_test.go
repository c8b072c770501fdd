package rebalance

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

func TestPeersDoNotChangeDuringASplit(t *testing.T) {
	const parent, left, right = 10, 11, 12
	for name, test := range map[string]struct {
		peers     int
		departure *catalog.Departure
	}{
		"drain":            {3, &catalog.Departure{Node: "c", Store: "disk-c", Why: catalog.Drained}},
		"disk replacement": {3, &catalog.Departure{Node: "c", Store: "disk-c", Why: catalog.Replaced, By: "new"}},
		"missing peer":     {2, nil},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
				peers := c.State().Groups[cluster.CatalogGroup].Peers[:test.peers]
				clustertest.Update(t, c, func(x *catalog.Txn) {
					x.PutNode(&catalog.Node{ID: "d", Zone: "c", Store: "disk-d"})
					x.PutPartition(&catalog.Partition{Group: parent, Peers: peers, NextReplica: 4,
						Split: &catalog.Split{Key: []byte{1}, Left: left, Right: right}})
					if test.departure != nil {
						x.PutDeparture(test.departure)
					}
				})
				settled := map[cluster.GroupID]bool{cluster.CatalogGroup: true, parent: true, left: true, right: true}
				rb := newRebalancer(c, &fakeCluster{snapshot: status.GroupSnapshot{Settled: settled}})
				rounds := func() {
					for range 3 {
						clustertest.Must(t, rb.Rebalance(t.Context(), c.State()))
					}
				}
				rounds()
				if got := c.State().Groups[parent].Peers; !slices.Equal(got, peers) {
					t.Errorf("peers during the split = %v, want %v", got, peers)
				}
				clustertest.Update(t, c, func(x *catalog.Txn) { x.PublishSplit(parent, left, 1) })
				rounds()
				for _, id := range []cluster.GroupID{parent, left, right} {
					if got := c.State().Groups[id].Peers; len(got) != 3 || got[2].Replica < 4 {
						t.Errorf("peers of %v after the split = %v, want a new third peer", id, got)
					}
				}
			})
		})
	}
}
