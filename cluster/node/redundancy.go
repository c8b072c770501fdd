package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/status"
)

// Redundancy assesses the result of RegionStatus.
func (n *Node) Redundancy(nodes []status.Node) status.Redundancy { return n.status.Redundancy(nodes) }

// CheckStop finds the partitions that need a node for their quorum, among those in this node's catalog.
// It takes at least a second.
func (n *Node) CheckStop(ctx context.Context, id cluster.NodeID) status.StopCheck {
	return n.status.CheckStop(ctx, id)
}
