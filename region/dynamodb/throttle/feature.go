package throttle

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// Feature enforces the capacity of tables, and the throughput quotas of accounts. It exports the *Limiter.
func Feature(buckets *quota.Limiter) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		limiter := New(buckets, env.Node().Now)
		limiter.UsePartitions(storedPartitions{env.Clusters})
		limiter.UseAccounts(env.Accounts.Member)
		return service.Service{Metrics: observeQuota(env.Meters, buckets.Stats), Exports: []any{limiter}}, nil
	}
}

// storedPartitions implements Partitions.
type storedPartitions struct{ clusters func() hosted.List }

func (s storedPartitions) Stored(t *catalog.Table) *catalog.Table {
	at, _ := s.clusters().Locate(t) // a request for a table that is not served fails anyway
	return at.Table
}

func (s storedPartitions) Rejected(r Rejection) {
	if at, err := s.clusters().Locate(r.Table); err == nil {
		at.Node.LoadReporter.Throttled(load.Bucket{Group: r.Group, Range: r.Range, Write: r.Write}, r.Key)
	}
}

func observeQuota(meters metric.MeterProvider, stats func() quota.Stats) *metrics.Set {
	m := metrics.NewSet(meters, "node")
	requests := m.IntCounter("roundtable.quota.lease.requests", "{request}", "Messages that asked another node for a share of a throttled table's capacity.")
	failures := m.IntCounter("roundtable.quota.lease.failures", "{request}", "Lease requests without an answer. While they rise, tables may exceed their limits.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		s := stats()
		o.ObserveInt64(requests, int64(s.LeaseRequests))
		o.ObserveInt64(failures, int64(s.LeaseFailures))
	})
}
