package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Node b is down while d replaces c. Then a is lost, and b and d are the only quorum.
func TestAPeerThatMissedAMoveVotesForTheNewPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.start(3, "d")
		time.Sleep(5 * time.Second)
		r.stop("b")
		if err := r.nodes["a"].Rebalancer.Decommission(t.Context(), "c", catalog.Drained, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if _, ok := r.nodes["c"].Host().Group(cluster.CatalogGroup); ok {
			t.Fatal("the peer has not moved")
		}
		r.stop("a")
		r.seed = gossipOn("d")
		r.start(3, "b")
		time.Sleep(10 * time.Second)
		if err := r.nodes["b"].Rebalancer.Recommission(t.Context(), "c"); err != nil {
			t.Fatalf("the catalog takes no write: %v", err)
		}
	})
}
