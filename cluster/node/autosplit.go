package node

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// wireAutoSplit needs the leader balancer, and precedes the rebalancer.
func (n assembler) wireAutoSplit() {
	n.LoadReporter = load.NewReporter(load.ReporterOptions{
		CPU:        n.config.CPU,
		Catalog:    n.catalog,
		Host:       n.host,
		Leaders:    n.leaderBalancer,
		Dispatcher: n.Dispatcher,
	})
	n.loadTracker = load.NewTracker(n.config.ID, n.LoadReporter, n.transport)
	n.AutoSplit = split.NewController(split.ControllerOptions{
		Config:  n.config.AutoSplit,
		Catalog: n.catalog,
		Quotas:  n.config.Quotas,
		Tracker: n.loadTracker,
		Leads:   n.LeadsCatalog,
		Split: func(ctx context.Context, id cluster.GroupID, key []byte, reason catalog.SplitReason) (*catalog.Partition, error) {
			return n.Splitter.Split(ctx, id, key, reason) // the splitter is created later
		},
		Logger: n.logger,
	})
	load.Method.HandleFunc(n.transport, n.LoadReporter.Serve)
}

// PartitionBytes returns the size above which a partition splits, or the default if none does.
func (n *Node) PartitionBytes() int64 {
	if size := n.config.AutoSplit.PartitionBytes; size > 0 {
		return size
	}
	return split.DefaultPartitionBytes
}
