package kinesis

import (
	"context"
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// stats counts the records that Kinesis accepted, those that failed singly and were retried, and those that were too large.
type stats struct{ sent, rejected, skipped atomic.Int64 }

// Observe returns this node's metrics.
func (s *Service) Observe() *metrics.Set {
	m := metrics.NewSet(s.env.Meters, "kinesis")
	lag := m.FloatGauge("roundtable.kinesis.lag", "s", "Age of the oldest change that this node is trying to send to Kinesis.")
	sent := m.IntCounter("roundtable.kinesis.sent", "{record}", "Records that Kinesis has accepted from this node.")
	rejected := m.IntCounter("roundtable.kinesis.rejected", "{record}", "Records that failed within a PutRecords call, usually by throttling, and were retried.")
	skipped := m.IntCounter("roundtable.kinesis.skipped", "{record}", "Records that were too large for their Kinesis stream and were left out.")
	gaps := m.IntCounter("roundtable.kinesis.gaps", "{gap}", "Periods of which changes may be missing in a Kinesis stream. Normally 0.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		o.ObserveFloat64(lag, s.Lag().Seconds())
		o.ObserveInt64(sent, s.stats.sent.Load())
		o.ObserveInt64(rejected, s.stats.rejected.Load())
		o.ObserveInt64(skipped, s.stats.skipped.Load())
		o.ObserveInt64(gaps, s.Gaps())
	})
}
