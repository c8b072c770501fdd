package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/status"
)

type (
	// Redundancy says how well a cluster's partitions are replicated.
	Redundancy = status.Redundancy
	// Critical is a node or zone whose failure would leave partitions without a quorum.
	Critical = status.Critical
	// PartitionList counts partitions, and describes the first few.
	PartitionList = status.Partitions
	// PartitionVoters describes the voters of a group.
	PartitionVoters = status.Partition
)

// Redundancy assesses the result of RegionStatus.
func (n *Node) Redundancy(nodes []NodeStatus) Redundancy { return n.status.Redundancy(nodes) }

// CheckStop finds the partitions that need a node for their quorum, among those in this node's catalog.
// It takes at least a second.
func (n *Node) CheckStop(ctx context.Context, id cluster.NodeID) status.StopCheck {
	return n.status.CheckStop(ctx, id)
}
