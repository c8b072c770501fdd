package node

import (
	"context"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Level is the cluster version that this node writes entries with.
func (n *Node) Level() command.Level {
	return n.versions.Current()
}

// HoldVersion keeps the cluster version from rising until FinalizeVersion, so that upgraded nodes
// can be rolled back.
func (n *Node) HoldVersion(ctx context.Context) error {
	if err := n.catalog.Refresh(ctx); err != nil {
		return err
	}
	return n.versions.Hold(ctx)
}

// FinalizeVersion ends a hold and raises the cluster version. All nodes must answer, and support
// the same version.
func (n *Node) FinalizeVersion(ctx context.Context) error {
	if err := n.catalog.Refresh(ctx); err != nil {
		return err
	}
	running := map[cluster.NodeID]command.Level{}
	for _, s := range n.RegionStatus(ctx) {
		if s.Reachable {
			running[s.ID] = s.MaxClusterVersion
		}
	}
	return n.versions.Finalize(ctx, running)
}

// LiveNodes lists the nodes that gossip considers alive, including this one, in order of id.
func (n *Node) LiveNodes() []cluster.NodeID {
	return slices.Sorted(maps.Keys(n.discovery.Up()))
}

// Depart decommissions a node: why is catalog.Drained or catalog.Removed. fewer allows dropping
// peers that no other node can take. It returns once that is recorded; the peers move in the
// background.
func (n *Node) Depart(ctx context.Context, id cluster.NodeID, why catalog.Leaving, fewer bool) error {
	return n.rebalancer.Decommission(ctx, id, why, fewer)
}

// Keep cancels a drain or removal.
func (n *Node) Keep(ctx context.Context, id cluster.NodeID) error {
	return n.rebalancer.Recommission(ctx, id)
}

// DelayRemoval keeps a node that is being removed in the region while needed reports true for it.
func (n *Node) DelayRemoval(needed func(cluster.NodeID) bool) {
	n.rebalancer.DelayRemoval(needed)
}
