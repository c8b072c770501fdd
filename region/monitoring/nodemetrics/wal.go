package nodemetrics

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// walFacts sums up the members of a process.
type walFacts struct{ size, budget, slowed int64 }

func (f *walFacts) add(n *node.Node) {
	s := n.Host().WALStats()
	f.size, f.budget, f.slowed = f.size+s.DiskBytes, f.budget+s.BudgetBytes, f.slowed+s.SlowedGroups
}

// walMetrics declares the metrics, and returns their callback.
func walMetrics(m *metrics.Set) func(metric.Observer, walFacts) {
	size := m.IntGauge("roundtable.wal.size", "By", "Size of the write-ahead log's files, including spare segments.")
	budget := m.IntGauge("roundtable.wal.budget", "By", "Disk budget of the write-ahead log, including that of strong tables.")
	slowed := m.IntGauge("roundtable.wal.slowed.partitions", "{partition}", "Partitions whose writes are being slowed so that a snapshot can finish within the WAL budget.")
	return func(o metric.Observer, f walFacts) {
		o.ObserveInt64(size, f.size)
		o.ObserveInt64(budget, f.budget)
		o.ObserveInt64(slowed, f.slowed)
	}
}
