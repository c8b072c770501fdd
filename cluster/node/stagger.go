package node

import (
	"hash/fnv"
	"io"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// staggerOf tells nodes apart that flush the same writes.
func staggerOf(id cluster.NodeID) int {
	h := fnv.New32a()
	_, _ = io.WriteString(h, string(id))
	return int(h.Sum32() % (engine.MaxStagger + 1))
}

// checkpointPhase divides the interval of checkpoints evenly among the nodes. While two peers of a group
// flush at once, it has no fast quorum.
func checkpointPhase(self cluster.NodeID, nodes map[cluster.NodeID]*catalog.Node) float64 {
	if nodes[self] == nil {
		return float64(staggerOf(self)) / (engine.MaxStagger + 1)
	}
	rank := 0
	for id := range nodes {
		if id < self {
			rank++
		}
	}
	return float64(rank) / float64(len(nodes))
}
