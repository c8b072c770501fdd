package node_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// A node without a peer of the catalog must not keep watching one that gets no updates itself.
func TestCatalogWatchLeavesAStalePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.start(0, "d")
		peers := r.nodes["d"].Catalog().State().Groups[cluster.CatalogGroup].Nodes()
		if slices.Contains(peers, "d") {
			t.Fatalf("the catalog is on %v", peers)
		}
		r.net.Cut(string(peers[0]), string(peers[1]))
		r.net.Cut(string(peers[0]), string(peers[2]))
		time.Sleep(10 * time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := r.nodes[peers[1]].Rebalancer.Decommission(ctx, "d", catalog.Drained, false); err != nil {
			t.Fatal(err)
		}
		if _, err := r.nodes["d"].Catalog().Await(ctx, func(s *catalog.State) bool { return s.Leaving("d") != nil }); err != nil {
			t.Errorf("node d does not see the change: %v", err)
		}
	})
}
