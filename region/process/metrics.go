package process

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/telemetry"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/sender"
)

// replicationMetrics shows what replication at this node measures, for the
// partitions that the node leads. All of it is read when somebody looks. Labels
// are the other region and the table.
type replicationMetrics struct {
	read func() replication.Metrics

	up, pending, scanning, tombstones, parked metric.Int64ObservableGauge
	lag, ahead, copied, compared              metric.Float64ObservableGauge
	shipped, retried                          metric.Int64ObservableCounter
	received, conflicts, repairs              metric.Int64ObservableCounter
	unsent                                    metric.Int64ObservableGauge
	paced, throttled                          metric.Float64ObservableCounter
	latency                                   *prometheus.Desc

	registration metric.Registration
	registry     prometheus.Registerer
}

// observeReplication makes the instruments. They end with close.
func observeReplication(t *telemetry.Telemetry, read func() replication.Metrics) (*replicationMetrics, error) {
	m := &replicationMetrics{read: read, registry: t.Registry()}
	meter := t.Meters().Meter("github.com/roundtabledb/roundtable/replication")
	var errs [17]error
	m.up, errs[0] = meter.Int64ObservableGauge("roundtable.replication.link.up",
		metric.WithDescription("1 if this node has a working replication link to the remote region, otherwise 0."))
	m.pending, errs[1] = meter.Int64ObservableGauge("roundtable.replication.pending.changes", metric.WithUnit("{change}"),
		metric.WithDescription("Changes that the remote region has not acknowledged."))
	m.scanning, errs[2] = meter.Int64ObservableGauge("roundtable.replication.scanning", metric.WithUnit("{partition}"),
		metric.WithDescription("Partitions that are still being backfilled to the remote region."))
	m.lag, errs[3] = meter.Float64ObservableGauge("roundtable.replication.lag", metric.WithUnit("s"),
		metric.WithDescription("Age of the oldest change that the remote region has not acknowledged."))
	m.ahead, errs[4] = meter.Float64ObservableGauge("roundtable.replication.ahead", metric.WithUnit("s"),
		metric.WithDescription("How far the newest write timestamps from the remote region are ahead of this node's clock."))
	m.shipped, errs[5] = meter.Int64ObservableCounter("roundtable.replication.shipped", metric.WithUnit("{state}"),
		metric.WithDescription("Item versions sent to and acknowledged by the remote region."))
	m.retried, errs[6] = meter.Int64ObservableCounter("roundtable.replication.retried", metric.WithUnit("{shipment}"),
		metric.WithDescription("Replication batches that the remote region asked to have resent."))
	m.received, errs[7] = meter.Int64ObservableCounter("roundtable.replication.received", metric.WithUnit("{state}"),
		metric.WithDescription("Item versions received from the remote region, by outcome: accepted, behind (the local version is newer), identical, parked (deferred for clock skew) or failed."))
	m.tombstones, errs[8] = meter.Int64ObservableGauge("roundtable.replication.tombstones", metric.WithUnit("{item}"),
		metric.WithDescription("Tombstones retained until every region has received the deletion."))
	m.conflicts, errs[9] = meter.Int64ObservableCounter("roundtable.replication.conflicts", metric.WithUnit("{item}"),
		metric.WithDescription("Writes from the remote region that conflicted with a concurrent write. The last writer wins."))
	m.parked, errs[10] = meter.Int64ObservableGauge("roundtable.replication.parked", metric.WithUnit("{state}"),
		metric.WithDescription("Item versions from the remote region that are deferred because their timestamps are too far ahead of this node's clock."))
	m.copied, errs[11] = meter.Float64ObservableGauge("roundtable.replication.copied", metric.WithUnit("1"),
		metric.WithDescription("Progress of the table's backfill to the remote region, from 0 to 1."))
	m.repairs, errs[12] = meter.Int64ObservableCounter("roundtable.replication.repairs", metric.WithUnit("{item}"),
		metric.WithDescription("Item versions that were missing here after delivery and that anti-entropy repair restored from the remote region. Normally 0."))
	m.compared, errs[13] = meter.Float64ObservableGauge("roundtable.replication.compared.timestamp", metric.WithUnit("s"),
		metric.WithDescription("Unix time of this node's last complete anti-entropy comparison of the table with the remote region. Absent if it has completed none."))
	m.unsent, errs[14] = meter.Int64ObservableGauge("roundtable.replication.drain.unsent.changes", metric.WithUnit("{change}"),
		metric.WithDescription("Changes that a draining replica must still send before it is deleted. Reported by the catalog leader."))
	m.paced, errs[15] = meter.Float64ObservableCounter("roundtable.replication.paced", metric.WithUnit("s"),
		metric.WithDescription("Time for which this node has slowed backlogs and backfills, because they delayed its clients."))
	m.throttled, errs[16] = meter.Float64ObservableCounter("roundtable.replication.link.throttled", metric.WithUnit("s"),
		metric.WithDescription("Time for which this node has waited for the bandwidth cap of its link to the remote region."))
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("metrics of replication: %w", err)
	}
	var err error
	m.registration, err = meter.RegisterCallback(m.observe, m.paced, m.throttled, m.unsent, m.up, m.pending, m.scanning, m.tombstones, m.parked, m.copied, m.lag, m.ahead, m.shipped, m.retried, m.received, m.conflicts, m.repairs, m.compared)
	if err != nil {
		return nil, fmt.Errorf("metrics of replication: %w", err)
	}
	m.latency = prometheus.NewDesc("roundtable_replication_latency_seconds",
		"Time from a write in this region to its acknowledgement by the remote region.", []string{"remote_region", "table"}, nil)
	if err := m.registry.Register(m); err != nil {
		return nil, errors.Join(fmt.Errorf("metrics of replication: %w", err), m.registration.Unregister())
	}
	return m, nil
}

func (m *replicationMetrics) close() error {
	m.registry.Unregister(m)
	return m.registration.Unregister()
}

func (m *replicationMetrics) observe(_ context.Context, o metric.Observer) error {
	now := m.read()
	o.ObserveFloat64(m.paced, now.Paced.Seconds())
	for region, up := range now.Links {
		var n int64
		if up {
			n = 1
		}
		to := metric.WithAttributes(attribute.String("remote_region", region))
		o.ObserveInt64(m.up, n, to)
		o.ObserveFloat64(m.throttled, now.Throttled[region].Seconds(), to)
	}
	for _, out := range now.Outgoing {
		whose := labels(out.Region, out.Table)
		o.ObserveInt64(m.pending, int64(out.Pending), whose)
		o.ObserveInt64(m.scanning, int64(out.Scanning), whose)
		o.ObserveInt64(m.tombstones, out.Tombstones, whose)
		if out.Senders > 0 {
			o.ObserveFloat64(m.copied, out.Copied, whose)
		}
		o.ObserveFloat64(m.lag, out.Lag.Seconds(), whose)
		o.ObserveInt64(m.shipped, int64(out.States), whose)
		o.ObserveInt64(m.retried, int64(out.Retries), whose)
	}
	for _, d := range now.Drains {
		o.ObserveInt64(m.unsent, int64(d.Unsent), metric.WithAttributes(attribute.String("replica_region", d.Region), attribute.String("table", d.Table)))
	}
	for _, in := range now.Incoming {
		o.ObserveFloat64(m.ahead, in.Ahead.Seconds(), labels(in.Region, in.Table))
		o.ObserveInt64(m.conflicts, int64(in.Conflicts), labels(in.Region, in.Table))
		o.ObserveInt64(m.repairs, int64(in.Repaired), labels(in.Region, in.Table))
		if !in.Compared.IsZero() {
			o.ObserveFloat64(m.compared, float64(in.Compared.UnixMilli())/1000, labels(in.Region, in.Table))
		}
		o.ObserveInt64(m.parked, int64(in.Waiting), labels(in.Region, in.Table))
		for outcome, n := range map[string]uint64{
			"accepted": in.Accepted, "behind": in.Behind, "identical": in.Identical, "parked": in.Parked, "failed": in.Failed,
		} {
			o.ObserveInt64(m.received, int64(n), labels(in.Region, in.Table, attribute.String("outcome", outcome)))
		}
	}
	return nil
}

func labels(region, table string, more ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributes(append(more, attribute.String("remote_region", region), attribute.String("table", table))...)
}

// Describe tells Prometheus of the latency: OpenTelemetry has no histogram that
// is read rather than recorded.
func (m *replicationMetrics) Describe(descs chan<- *prometheus.Desc) { descs <- m.latency }

// Collect gives Prometheus the latencies.
func (m *replicationMetrics) Collect(metrics chan<- prometheus.Metric) {
	for _, out := range m.read().Outgoing {
		metrics <- latencyHistogram(m.latency, out.Latency, out.Region, out.Table)
	}
}

// latencyHistogram turns buckets of powers of two milliseconds into Prometheus's,
// which count everything below their bound.
func latencyHistogram(desc *prometheus.Desc, l sender.Latency, labels ...string) prometheus.Metric {
	buckets := make(map[float64]uint64, len(l.Buckets))
	var below uint64
	for i, n := range l.Buckets[:len(l.Buckets)-1] {
		below += n
		buckets[(time.Duration(1<<i) * time.Millisecond).Seconds()] = below
	}
	h, err := prometheus.NewConstHistogram(desc, l.Count, l.Sum.Seconds(), buckets, labels...)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return h
}
