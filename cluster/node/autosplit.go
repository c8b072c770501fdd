package node

import (
	"github.com/roundtabledb/roundtable/cluster/autosplit"
	"github.com/roundtabledb/roundtable/cluster/load"
	"github.com/roundtabledb/roundtable/cluster/status"
)

// wireAutoSplit needs the leader balancer, and precedes the rebalancer.
func (n *Node) wireAutoSplit() {
	n.loadReporter = load.NewReporter(load.ReporterOptions{
		CPU:        n.config.CPU,
		Catalog:    n.catalog,
		Host:       n.host,
		Leaders:    n.leaderBalancer,
		Dispatcher: n.dispatcher,
	})
	n.loadTracker = load.NewTracker(n.config.ID, n.loadReporter, n.transport)
	n.autoSplit = autosplit.New(autosplit.Options{
		Config:  n.config.AutoSplit,
		Catalog: n.catalog,
		Tracker: n.loadTracker,
		Leads:   n.LeadsCatalog,
		Split:   n.Split,
		Logger:  n.logger,
	})
	load.Method.HandleFunc(n.transport, n.loadReporter.Serve)
}

// PartitionBytes returns the size above which a partition splits, or the default if none does.
func (n *Node) PartitionBytes() int64 {
	if size := n.config.AutoSplit.PartitionBytes; size > 0 {
		return size
	}
	return autosplit.DefaultPartitionBytes
}

// AutoSplitStatus is zero unless this node leads the catalog.
func (n *Node) AutoSplitStatus() status.AutoSplit { return n.autoSplit.Status() }

// Throttled records that a partition's limit has rejected a request. If that lasts, the partition splits.
func (n *Node) Throttled(b load.Bucket, key []byte) { n.loadReporter.Throttled(b, key) }
