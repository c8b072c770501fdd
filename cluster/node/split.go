package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/splitter"
)

func (n *Node) wireSplitter() {
	n.splitter = splitter.New(splitter.Options{
		Catalog:   n.catalog,
		Host:      n.host,
		Transport: n.transport,
		Now:       n.clock.Now,
		Budget:    n.BackgroundBudget(),
		WALWritten: func() float64 {
			s := n.log.Stats()
			return float64(s.BytesWritten) / float64(max(1, s.BudgetBytes))
		},
		Go:     n.task,
		Events: n.emit,
		Logger: n.logger,
	})
	splitter.KeyMethod.Handle(n.transport, n.splitter.ServeKey)
	splitter.ReadyMethod.Handle(n.transport, n.splitter.ServeReady)
	n.host.OnLeader(func(id cluster.GroupID, leads bool, _ uint64) {
		// The splitter checks all groups, so it is woken only for those with a split on record.
		if p := n.catalog.State().Groups[id]; leads && p != nil && p.Split != nil {
			n.splitter.Wake()
		}
	})
}

func (n *Node) isRetired(id cluster.GroupID) bool {
	p := n.catalog.State().Groups[id]
	return p != nil && p.Retired()
}

// BeginSplit records the intent to split a partition at key or, if key is nil, at the key that halves
// its data. It returns the partition's record, which names the children.
func (n *Node) BeginSplit(ctx context.Context, id cluster.GroupID, key []byte, reason catalog.SplitReason) (*catalog.Partition, error) {
	return n.splitter.Begin(ctx, id, key, reason)
}

// AwaitSplit returns nil once this node's catalog has the children of a split that BeginSplit returned.
// The error is storage.Unavailable if the split was canceled, and storage.ResourceNotFound if the table
// was deleted. The split continues if ctx ends.
func (n *Node) AwaitSplit(ctx context.Context, parent *catalog.Partition) error {
	return n.splitter.Await(ctx, parent)
}

// Split is BeginSplit followed by AwaitSplit.
func (n *Node) Split(ctx context.Context, id cluster.GroupID, key []byte, reason catalog.SplitReason) (*catalog.Partition, error) {
	parent, err := n.BeginSplit(ctx, id, key, reason)
	if err != nil {
		return nil, err
	}
	return parent, n.AwaitSplit(ctx, parent)
}

// SplitStats returns the counters since the node started.
func (n *Node) SplitStats() splitter.Stats { return n.splitter.Stats() }
