package node_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/command"
)

// awaitClusterVersion waits until the region's catalog names a cluster version, and for as long as other
// jobs may take to raise it further.
func (r *region) awaitClusterVersion(at cluster.NodeID, want command.ClusterVersion) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	n := r.nodes[at]
	if _, err := n.Catalog().Await(ctx, func(s *catalog.State) bool { return s.Region.Level >= want }); err != nil {
		r.t.Fatalf("the region writes by level %d, want %d", n.Catalog().State().Region.Level, want)
	}
	<-time.After(10 * time.Second)
	if got := n.Catalog().State().Region.Level; got != want {
		r.t.Fatalf("the region writes by level %d, want %d", got, want)
	}
}

// TestClusterVersionWaitsForEveryNode checks that entries of a new kind are written only once all nodes can read them. A
// node that cannot is refused afterwards.
func TestClusterVersionWaitsForEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		const old, next = command.MinVersion, command.MinVersion + 1
		r.levels = map[cluster.NodeID]command.ClusterVersion{"a": next, "b": next, "c": old}
		r.start(3, "a", "b", "c")
		r.awaitClusterVersion("a", old)
		// It is down, not gone.
		r.stop("c")
		r.awaitClusterVersion("a", old)
		r.levels["c"] = next
		r.start(3, "c")
		r.awaitClusterVersion("c", next)

		for id, n := range r.nodes {
			if got := n.Level(); got != next {
				t.Errorf("node %s writes by level %d, want %d", id, got, next)
			}
		}
		r.levels["d"] = old
		r.refused("d", "supports up to version 12")
		r.stop("b")
		r.levels["b"] = old
		if _, err := r.open("b", 3); err == nil || !strings.Contains(err.Error(), "supports up to version 12") {
			t.Errorf("a node that went back to an older program opens its disk: %v", err)
		}
		r.levels["b"] = next
		r.start(3, "b")
		if got := r.nodes["b"].Catalog().State().Region.Level; got != next {
			t.Errorf("the level fell to %d", got)
		}
	})
}

// There is no release to go back to, so hold-version does not keep a new region from the newest version.
func TestRegionBootstrapsAtTheNewestVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.configure = func(c *node.Config) { c.HoldVersion = true }
		r.start(3, "a", "b", "c")
		for id, n := range r.nodes {
			if s := n.Catalog().State(); n.Level() != command.NewestVersion || s.VersionHeld {
				t.Errorf("node %s starts at version %d; held: %t", id, n.Level(), s.VersionHeld)
			}
		}
	})
}
