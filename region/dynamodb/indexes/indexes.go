// Package indexes runs the maintenance of partitioned global secondary indexes, and reports their state and
// that of vector indexes in the status and the metrics. The indexes are implemented in cluster/gsi and
// cluster/vector.
package indexes

import (
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// PartitionedFeature maintains partitioned GSIs, and exports the *gsi.Service. Every node runs it, whatever its
// default, because a tag can turn partitioned indexes on.
func PartitionedFeature(byDefault bool, tuning gsi.Tuning) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		delay, err := env.Meters.Meter("github.com/roundtabledb/roundtable/gsi").Float64Histogram("roundtable.index.delivery.duration", metric.WithUnit("s"),
			metric.WithExplicitBucketBoundaries(0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 1, 5, 30),
			metric.WithDescription("Time from a write until a partitioned index has it, for the oldest write of each batch."))
		if err != nil {
			return service.Service{}, err
		}
		s := gsi.New(gsi.Options{
			Node: env.Node(), Feed: env.Feed, Default: byDefault, Tuning: tuning, Logger: env.Logger,
			Delivered: func(lag time.Duration) { delay.Record(context.Background(), lag.Seconds()) },
		})
		return service.Service{
			Run: s.Run, Status: service.NewSection("indexLags", s.Lags, worstLags), Metrics: observePartitioned(env.Meters, s), Exports: []any{s},
		}, nil
	}
}

func worstLags(reports map[cluster.NodeID]map[string]time.Duration) map[string]time.Duration {
	worst := map[string]time.Duration{}
	for _, lags := range reports {
		for name, lag := range lags {
			worst[name] = max(worst[name], lag)
		}
	}
	return worst
}

func observePartitioned(meters metric.MeterProvider, s *gsi.Service) *metrics.Set {
	m := metrics.NewSet(meters, "gsi")
	lag := m.FloatGauge("roundtable.index.lag", "s", "How far a partitioned index is behind the table partitions that this node leads.")
	rebuilds := m.IntCounter("roundtable.index.rebuilds", "{index}", "Partitioned indexes that this node found damaged, after a journal gap, a rollback or a verification. Normally 0.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		for name, behind := range s.Lags() {
			table, index := splitName(name)
			o.ObserveFloat64(lag, behind.Seconds(), metric.WithAttributes(attribute.String("table", table), attribute.String("index", index)))
		}
		o.ObserveInt64(rebuilds, int64(s.Rebuilds()))
	})
}

// splitName is the inverse of catalog.IndexTableName.
func splitName(name string) (table, index string) {
	table, index, _ = strings.Cut(name, catalog.IndexTableName("", ""))
	return table, index
}
