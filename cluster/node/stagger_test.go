package node

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestNodesDivideTheCheckpointInterval(t *testing.T) {
	if staggerOf("a") != staggerOf("q") {
		t.Fatal("the test needs two names with the same hash")
	}
	nodes := map[cluster.NodeID]*catalog.Node{"a": {}, "b": {}, "q": {}, "r": {}}
	for id, want := range map[cluster.NodeID]float64{"a": 0, "b": 0.25, "q": 0.5, "r": 0.75} {
		if got := checkpointPhase(id, nodes); got != want {
			t.Errorf("node %s has phase %v, want %v", id, got, want)
		}
	}
	if got := checkpointPhase("joining", nil); got < 0 || got >= 1 {
		t.Errorf("a node without a catalog has phase %v", got)
	}
}
