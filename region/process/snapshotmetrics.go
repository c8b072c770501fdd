package process

import (
	"errors"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/node"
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

type snapshotMetrics struct{ sent, received, resumed, installed metric.Int64ObservableCounter }

func newSnapshotMetrics(meter metric.Meter) (m snapshotMetrics, err error) {
	var errs [4]error
	m.sent, errs[0] = meter.Int64ObservableCounter("roundtable.snapshot.sent", metric.WithUnit("By"),
		metric.WithDescription("Bytes of Raft snapshots that this node has sent."))
	m.received, errs[1] = meter.Int64ObservableCounter("roundtable.snapshot.received", metric.WithUnit("By"),
		metric.WithDescription("Bytes of Raft snapshots that this node has received."))
	m.resumed, errs[2] = meter.Int64ObservableCounter("roundtable.snapshot.resumed", metric.WithUnit("{transfer}"),
		metric.WithDescription("Interrupted Raft snapshots that this node has continued to receive."))
	m.installed, errs[3] = meter.Int64ObservableCounter("roundtable.snapshot.installed", metric.WithUnit("{transfer}"),
		metric.WithDescription("Raft snapshots that this node has received completely and installed."))
	return m, errors.Join(errs[:]...)
}

func (m snapshotMetrics) observe(o metric.Observer, f snapshotFacts) {
	o.ObserveInt64(m.sent, f.sent)
	o.ObserveInt64(m.received, f.received)
	o.ObserveInt64(m.resumed, f.resumed)
	o.ObserveInt64(m.installed, f.installed)
}
