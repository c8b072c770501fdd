package node_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
)

// The region loses a split in a rollback, and then creates a table and splits the same partition again.
func TestGroupIDsAreNotReusedAfterARollback(t *testing.T) {
	withSplitRig(t, func(r *splitRig) {
		groups := func(at cluster.NodeID) []cluster.GroupID {
			return slices.Sorted(maps.Keys(r.nodes[at].Catalog().State().Groups))
		}
		kept := groups("a")
		var lost []cluster.GroupID
		r.loseSplitAnd(func() { lost = groups("c")[len(kept):] })
		r.isReady("a", "b")
		r.table("a", "other")
		r.launch("c")
		r.awaitRepair(3)
		r.splitAll("a")
		if created := groups("a")[len(kept):]; len(created) != 3 || created[0] <= slices.Max(lost) {
			r.t.Errorf("the new groups are %v, and the lost ones were %v", created, lost)
		}
	})
}
