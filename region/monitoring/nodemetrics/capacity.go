package nodemetrics

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// observeCapacity exports the node's disk use and its peer limit.
func observeCapacity(m *metrics.Set, env *service.Env) {
	used := m.IntGauge("roundtable.disk.used", "By", "Size of the data directory by kind. The sum, wal and other are measured; items, indexes, streams, journals, snapshots, garbage and unclassified are estimates.")
	peers := m.IntGauge("roundtable.node.peers", "{peer}", "Raft peers that count towards the node's limit. Absent without a limit.")
	limit := m.IntGauge("roundtable.node.peers.limit", "{peer}", "Raft peers that the node's memory allows. Absent without a limit.")
	blocked := m.IntGauge("roundtable.node.peers.blocked", "", "1 if the node is at its limit of peers, or a new replica, a partitioned index or a table's move waits for room under a node's limit.")
	m.OnScrape(func(ctx context.Context, o metric.Observer) {
		n := env.Node()
		if usage := n.DiskMeter.Usage(ctx); usage != nil {
			for kind, bytes := range usage.Kinds {
				o.ObserveInt64(used, bytes, metric.WithAttributes(attribute.String("kind", kind)))
			}
		}
		state := n.Catalog().State()
		o.ObserveInt64(blocked, metrics.Bool(n.BlockedByPeerLimit() || len(gsi.Blocked(n, state)) > 0))
		if record := state.Nodes[n.ID()]; record != nil && record.MaxPeers > 0 {
			o.ObserveInt64(peers, int64(state.PeerCounts()[n.ID()]))
			o.ObserveInt64(limit, int64(record.MaxPeers))
		}
	})
}
