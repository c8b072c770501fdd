package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// CreateTable enters a table and its partitions into the catalog. It is ACTIVE
// once its groups have leaders. global is the replica set that it begins with,
// nil for a table of one region. A missing id, creation time or hash seed is
// made up.
func (n *Node) CreateTable(ctx context.Context, table schema.Table, global *catalog.Global) (*catalog.Table, error) {
	return n.Tables.Create(ctx, &catalog.Table{Table: table, Global: global})
}

// maxInitialPartitions is how many partitions fit into the catalog transaction that creates a table.
const maxInitialPartitions = 256

// PartitionsFor returns the number of partitions for a new table that is about to receive the given bytes.
func (n *Node) PartitionsFor(bytes int64) int {
	partitionBytes := max(n.PartitionBytes()/2, 1) // leaves room to grow before the first split
	return int(min(max(bytes, 0)/partitionBytes, maxInitialPartitions-1)) + 1
}

// CreateReplica is CreateTable for a copy of a table that has the given partitions and bytes elsewhere.
func (n *Node) CreateReplica(ctx context.Context, table schema.Table, global *catalog.Global, partitions int, bytes int64) (*catalog.Table, error) {
	partitions = max(min(partitions, maxInitialPartitions), n.PartitionsFor(bytes))
	t, err := n.Tables.CreateAtLeast(ctx, &catalog.Table{Table: table, Global: global, Partial: true}, partitions)
	n.limitWait.Note("the new replica of table "+table.Name, err)
	return t, err
}

// UpdateTable changes a table's record and returns it as changed.
func (n *Node) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return n.Tables.Update(ctx, name, change)
}

// AddPartitions lays a new table out over the region's nodes. It ignores their peer limits.
func (n *Node) AddPartitions(t *catalog.Txn, tableID string) {
	_ = n.Topology.AddAtLeast(t, tableID, 1)
}

// AddPartitionsLike gives a table empty partitions with the key ranges and stream shards of
// partitions in another cluster. It ignores peer limits: see Topology.CheckPeerLimits.
func (n *Node) AddPartitionsLike(t *catalog.Txn, tableID string, like []*catalog.Partition) {
	_ = n.Topology.AddPartitionsLike(t, tableID, like)
}

// RequirePeerCapacity is CheckPeerLimits for work that is retried. The status reports it as waiting.
func (n *Node) RequirePeerCapacity(work string, partitions int) error {
	err := n.Topology.CheckPeerLimits(n.catalog.State(), partitions)
	n.limitWait.Note(work, err)
	return err
}

// BlockedByPeerLimit reports whether the process is at its peer limit in any cluster, or retries work
// that a peer limit has refused.
func (n *Node) BlockedByPeerLimit() bool {
	for _, m := range n.processNodes() {
		if s := m.catalog.State(); s.Nodes[m.ID()].AtPeerLimit(s.PeerCounts()[m.ID()]) {
			return true
		}
	}
	return n.limitWait.Describe() != ""
}

// Quotas returns the limits of accounts.
func (n *Node) Quotas() catalog.Quotas { return n.config.Quotas }

// TableNames lists the region's tables in order of name.
func (n *Node) TableNames() []string { return n.catalog.State().TableNames() }

// Lookup returns a table's record by name. See router.Lookup.
func (n *Node) Lookup(name string) (*catalog.Table, error) { return n.router.Lookup(name) }

// ServingItems returns the cached record of a table that serves items during a long update, or nil.
func (n *Node) ServingItems(name, region string) *catalog.Table {
	return n.router.ServingItems(name, region)
}
