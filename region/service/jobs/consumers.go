package jobs

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// ConsumersFeature delivers the change journal to its consumers. It sets Env.Feed.
func ConsumersFeature(env *service.Env) (service.Service, error) {
	env.Feed = feed.NewRunner(feed.Options{Clusters: env.Clusters, MemoryBytes: env.MemoryBudget, Logger: env.Logger})
	return service.Service{Run: env.Feed.Run, Metrics: observeJournal(env.Meters, env.Feed.Stats)}, nil
}

// observeJournal exports the statistics of journal consumers.
func observeJournal(meters metric.MeterProvider, read func() map[string]feed.Stats) *metrics.Set {
	m := metrics.NewSet(meters, "feed")
	lag := m.FloatGauge("roundtable.journal.lag", "s", "How far the slowest journal consumer on this node is behind, by kind of consumer. Includes the batching interval.")
	backlog := m.IntGauge("roundtable.journal.backlog", "By", "Size of the journal records that this node has yet to deliver.")
	failing := m.IntGauge("roundtable.journal.failing.sinks", "{sink}", "Pairs of journal consumer and partition whose last delivery failed.")
	records := m.IntCounter("roundtable.journal.delivered", "{record}", "Journal records that this node has delivered.")
	failures := m.IntCounter("roundtable.journal.failures", "{attempt}", "Journal deliveries that failed and were retried.")
	gaps := m.IntCounter("roundtable.journal.gaps", "{gap}", "Gaps reported to journal consumers after a backlog overflow, low disk space or a rollback. Normally 0.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		for name, s := range read() {
			kind := metric.WithAttributes(attribute.String("kind", name))
			o.ObserveFloat64(lag, s.Lag.Seconds(), kind)
			o.ObserveInt64(backlog, s.BacklogBytes, kind)
			o.ObserveInt64(failing, int64(s.Failing), kind)
			o.ObserveInt64(records, int64(s.Records), kind)
			o.ObserveInt64(failures, int64(s.Failures), kind)
			o.ObserveInt64(gaps, int64(s.Gaps), kind)
		}
	})
}
