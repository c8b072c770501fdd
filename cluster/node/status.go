package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/status"
)

// Ready returns why the node is not ready, or nil once all its groups have leaders and their peers
// have caught up.
func (n *Node) Ready() error {
	return n.readiness.Ready()
}

// Status describes this node.
func (n *Node) Status() status.Node {
	return n.status.Local()
}

// RegionStatus asks every node of the region for its status, in order of id.
func (n *Node) RegionStatus(ctx context.Context) []status.Node {
	return n.status.RegionWithUsage(ctx)
}

// requests counts the writes and consistent reads of a group since this node began to lead it.
func (n *Node) requests(id cluster.GroupID) uint64 {
	requests, _ := n.leaderBalancer.Demand(id)
	return requests
}

// Describe makes this node's status include, as Extra, what f returns.
func (n *Node) Describe(f func() any) {
	n.status.Describe(f)
}

// Behind counts the items left in a partition's index backfill, if this node leads it.
func (n *Node) Behind(g *group.Group) int64 {
	return n.status.BackfillRemaining(g)
}

// Misplaced lists the groups of a multi-region cluster whose quorum lies in one region, according
// to the catalog or to this node's peer.
func (n *Node) Misplaced() (groups []cluster.GroupID) {
	return n.status.Misplaced()
}

// TableSize is how many items a table has and how many bytes: as this node's
// own peers know it, and for the other partitions as their peers said within
// the last half minute.
func (n *Node) TableSize(t *catalog.Table) (items, bytes int64) { return n.IndexSize(t, 0) }

// IndexSize is TableSize of one of the table's indexes.
func (n *Node) IndexSize(t *catalog.Table, index uint16) (items, bytes int64) {
	return n.sizes.Of(n.ctx, t, index)
}
