package process

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/quota"
	"github.com/roundtabledb/roundtable/region/throttle"
)

// openBuckets creates the node's token buckets. Every node has them, whatever mode it gives new
// tables, because any node can own a bucket.
func (p *Process) openBuckets() {
	p.buckets = quota.New(quota.Options{Self: p.node.ID(), Nodes: p.node.LiveNodes, Transport: p.node.Transport()})
	p.closers = append(p.closers, func() error {
		p.buckets.Close()
		return nil
	})
}

func (p *Process) openThrottle() error {
	p.throttle = throttle.New(p.buckets, p.now)
	p.throttle.UsePartitions(storedPartitions{p})
	metrics, err := observeQuota(p.telemetry.Meters(), p.buckets.Stats)
	if err != nil {
		return err
	}
	p.closers = append(p.closers, metrics.Unregister)
	return nil
}

func observeQuota(meters metric.MeterProvider, stats func() quota.Stats) (metric.Registration, error) {
	meter := meters.Meter("github.com/roundtabledb/roundtable/node")
	requests, requestsErr := meter.Int64ObservableCounter("roundtable.quota.lease.requests", metric.WithUnit("{request}"),
		metric.WithDescription("Messages that asked another node for a share of a throttled table's capacity."))
	failures, failuresErr := meter.Int64ObservableCounter("roundtable.quota.lease.failures", metric.WithUnit("{request}"),
		metric.WithDescription("Lease requests without an answer. While they rise, tables may exceed their limits."))
	if err := errors.Join(requestsErr, failuresErr); err != nil {
		return nil, fmt.Errorf("quota metrics: %w", err)
	}
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		s := stats()
		o.ObserveInt64(requests, int64(s.LeaseRequests))
		o.ObserveInt64(failures, int64(s.LeaseFailures))
		return nil
	}, requests, failures)
}
