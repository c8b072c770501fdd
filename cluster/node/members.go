package node

import (
	"context"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Level is the cluster version that this node writes entries with.
func (n *Node) Level() command.ClusterVersion {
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
	running := map[cluster.NodeID]command.ClusterVersion{}
	for _, s := range n.StatusCollector.RegionWithUsage(ctx) {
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

// MovedFrom returns the node's previous address for as long as it finds others only through its seeds, or "".
func (n *Node) MovedFrom() string { return n.discovery.MovedFrom() }

// BootstrapHindrance says why a node with Gossip.ListenFirst does not bootstrap a region, or returns "".
func (n *Node) BootstrapHindrance() string { return n.joiner.Blocker() }

// CheckSplitBrain returns an error if the node's region was bootstrapped more than once.
func (n *Node) CheckSplitBrain() error { return n.gate.CheckSplitBrain(n.catalog.State()) }
