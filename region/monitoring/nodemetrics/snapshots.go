package nodemetrics

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// snapshotFacts sums the snapshot traffic of the members of a process.
type snapshotFacts struct{ sent, received, resumed, installed int64 }

func (f *snapshotFacts) add(n *node.Node) {
	s := n.Host().SnapshotStats()
	f.sent += int64(s.SentBytes)
	f.received += int64(s.ReceivedBytes)
	f.resumed += int64(s.Resumed)
	f.installed += int64(s.Installed)
}

// snapshotMetrics declares the metrics, and returns their callback.
func snapshotMetrics(m *metrics.Set) func(o metric.Observer, f snapshotFacts) {
	sent := m.IntCounter("roundtable.snapshot.sent", "By", "Bytes of Raft snapshots that this node has sent.")
	received := m.IntCounter("roundtable.snapshot.received", "By", "Bytes of Raft snapshots that this node has received.")
	resumed := m.IntCounter("roundtable.snapshot.resumed", "{transfer}", "Interrupted Raft snapshots that this node has continued to receive.")
	installed := m.IntCounter("roundtable.snapshot.installed", "{transfer}", "Raft snapshots that this node has received completely and installed.")
	return func(o metric.Observer, f snapshotFacts) {
		o.ObserveInt64(sent, f.sent)
		o.ObserveInt64(received, f.received)
		o.ObserveInt64(resumed, f.resumed)
		o.ObserveInt64(installed, f.installed)
	}
}
