package gsi

import (
	"context"
	"slices"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// MaxColocated is the most partitions that a table can have and still keep its GSIs co-located.
	MaxColocated = 8
	// basePerIndexPartition sizes a new hidden table. Fewer partitions batch better, and they split
	// if they have to.
	basePerIndexPartition = 4
	// maxNewPartitions fit in one change of the catalog.
	maxNewPartitions = 1000
)

// mode says where a table's GSIs should be.
type mode int

const (
	off mode = iota
	on
	// undecided leaves them where they are, so that a rolling restart cannot move them back and forth.
	undecided
)

func modeOf(state *catalog.State, t *catalog.Table) mode {
	switch t.Tags[catalog.PartitionedIndexesTag] {
	case "on":
		return on
	case "off":
		return off
	}
	switch len(enabledNodes(state)) {
	case 0:
		return off
	case len(state.Nodes):
		return on
	}
	return undecided
}

// enabledNodes lists the current nodes that have Options.Default.
func enabledNodes(state *catalog.State) []cluster.NodeID {
	return slices.DeleteFunc(slices.Clone(state.IndexNodes), func(id cluster.NodeID) bool { return state.Nodes[id] == nil })
}

// announce records this node's default in the catalog.
func (s *Service) announce(ctx context.Context, state *catalog.State) error {
	self := s.node.ID()
	if slices.Contains(state.IndexNodes, self) == s.opts.Default || state.Nodes[self] == nil {
		return nil
	}
	return s.update(ctx, func(txn *catalog.Txn) error {
		nodes := slices.DeleteFunc(enabledNodes(txn.State()), func(id cluster.NodeID) bool { return id == self })
		if s.opts.Default {
			nodes = append(nodes, self)
		}
		txn.PutIndexNodes(nodes)
		return nil
	})
}

// candidate returns a co-located GSI of t that could be partitioned now, or nil.
func candidate(t *catalog.Table, minPartitions int) *schema.Index {
	if len(t.Partitions) < minPartitions || t.Status != catalog.Active || t.Strong != nil {
		return nil
	}
	for i := range t.Indexes {
		if x := &t.Indexes[i]; !x.Local && !x.Building && t.IndexTable(x.ID) == nil {
			return x
		}
	}
	return nil
}

// Suggested reports whether partitioned indexes would help a table whose owner has not decided.
func Suggested(state *catalog.State, t *catalog.Table) bool {
	return candidate(t, MaxColocated+1) != nil && t.Tags[catalog.PartitionedIndexesTag] != "off" && modeOf(state, t) != on
}

// Blocked lists the tables with a GSI that stays co-located because its partitions would exceed a node's peer limit.
func Blocked(n *node.Node, state *catalog.State) (tables []string) {
	fits := fitCheck(n, state)
	for name, t := range state.Tables {
		if candidate(t, MaxColocated+1) != nil && modeOf(state, t) == on && !fits(t) {
			tables = append(tables, name)
		}
	}
	slices.Sort(tables)
	return tables
}

// fitCheck returns a function that reports whether the peer limits allow one more partitioned index of
// a table. It checks each size once, because a check visits all groups.
func fitCheck(n *node.Node, state *catalog.State) func(*catalog.Table) bool {
	fits := map[int]bool{}
	return func(t *catalog.Table) bool {
		count := indexPartitions(t)
		if _, known := fits[count]; !known {
			fits[count] = n.Topology.CheckPeerLimits(state, count) == nil
		}
		return fits[count]
	}
}

// indexPartitions is how many partitions a new index of a table gets.
func indexPartitions(base *catalog.Table) int {
	return min(max(len(base.Partitions)/basePerIndexPartition, 1), maxNewPartitions)
}

// createIndexTables starts the migration of one index. That changes the catalog, so the caller
// comes back for the next.
func (s *Service) createIndexTables(ctx context.Context, state *catalog.State) error {
	if state.Region.ID == "" {
		return nil
	}
	return s.update(ctx, func(txn *catalog.Txn) error {
		fits := fitCheck(s.node, txn.State())
		for _, t := range txn.State().Tables {
			x := candidate(t, s.opts.Tuning.MinPartitions)
			if x != nil && modeOf(txn.State(), t) == on && fits(t) && s.node.Quotas().AdmitPartitions(txn.State(), t, indexPartitions(t)) == nil {
				s.createIndexTable(txn, t, x)
				break
			}
		}
		return nil
	})
}

func (s *Service) createIndexTable(txn *catalog.Txn, base *catalog.Table, x *schema.Index) {
	hidden := &catalog.Table{
		Table: schema.Table{
			Name: catalog.IndexTableName(base.Name, x.Name), ID: uuid.NewString(), Partition: x.Partition[0],
			BillingMode: schema.PayPerRequest, CreatedMillis: s.node.Now().UnixMilli(),
		},
		Status:  catalog.Active,
		IndexOf: &catalog.IndexOf{TableID: base.ID, IndexID: x.ID, Phase: catalog.IndexCreating, RegionID: txn.State().Region.ID},
	}
	txn.PutIndexTable(hidden)
	var partitions []*catalog.Partition
	for _, r := range placement.Ranges(indexPartitions(base)) {
		partitions = append(partitions, &catalog.Partition{Lo: r.Lo, Hi: r.Hi})
	}
	s.node.AddPartitionsLike(txn, hidden.ID, partitions)
}
