package multiregion

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/monitoring/telemetry"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/sender"
)

// MetricsFeature exports the metrics of replication, for the partitions that the node leads.
func MetricsFeature(env *service.Env) (service.Service, error) {
	return service.Service{Metrics: observeReplication(service.Use[*telemetry.Telemetry](env), env.Replicator.Metrics), Problems: func(l *problem.List) {
		for _, table := range env.Replicator.Tables().TablesWithUnpublishedProtection() {
			l.Add(problem.ProtectionUnpublished, problem.Subject{}, "a replica's policies and tags are too large to share, so it would be rebuilt without them").Tables(table)
		}
	}}, nil
}

func observeReplication(t *telemetry.Telemetry, read func() replication.Metrics) *metrics.Set {
	m := metrics.NewSet(t.Meters(), "replication")
	up := m.IntGauge("roundtable.replication.link.up", "", "1 if this node has a working replication link to the remote region, otherwise 0.")
	claimants := m.IntGauge("roundtable.replication.link.refused.claimants", "{node}", "Nodes that keep connecting to this node in the name of the remote region, and are refused. Normally 0.")
	pending := m.IntGauge("roundtable.replication.pending.changes", "{change}", "Changes that the remote region has not acknowledged.")
	scanning := m.IntGauge("roundtable.replication.scanning", "{partition}", "Partitions that are still being backfilled to the remote region.")
	lag := m.FloatGauge("roundtable.replication.lag", "s", "Age of the oldest change that the remote region has not acknowledged.")
	ahead := m.FloatGauge("roundtable.replication.ahead", "s", "How far the newest write timestamps from the remote region are ahead of this node's clock.")
	shipped := m.IntCounter("roundtable.replication.shipped", "{state}", "Item versions sent to and acknowledged by the remote region.")
	retried := m.IntCounter("roundtable.replication.retried", "{shipment}", "Replication batches that the remote region asked to have resent.")
	received := m.IntCounter("roundtable.replication.received", "{state}", "Item versions received from the remote region, by outcome: accepted, behind (the local version is newer), identical, parked (deferred for clock skew) or failed.")
	tombstones := m.IntGauge("roundtable.replication.tombstones", "{item}", "Tombstones retained until every region has received the deletion.")
	conflicts := m.IntCounter("roundtable.replication.conflicts", "{item}", "Writes from the remote region that conflicted with a concurrent write. The last writer wins.")
	parked := m.IntGauge("roundtable.replication.parked", "{state}", "Item versions from the remote region that are deferred because their timestamps are too far ahead of this node's clock.")
	copied := m.FloatGauge("roundtable.replication.copied", "1", "Progress of the table's backfill to the remote region, from 0 to 1.")
	repairs := m.IntCounter("roundtable.replication.repairs", "{item}", "Item versions that were missing here after delivery and that anti-entropy repair restored from the remote region. Normally 0.")
	compared := m.FloatGauge("roundtable.replication.compared.timestamp", "s", "Unix time of this node's last complete anti-entropy comparison of the table with the remote region. Absent if it has completed none.")
	comparing := m.FloatGauge("roundtable.replication.comparison.progress", "1", "Progress of the scheduled anti-entropy comparison of the table with the remote region, from 0 to 1. Absent unless this node is running one that takes over 10 seconds.")
	unsent := m.IntGauge("roundtable.replication.drain.unsent.changes", "{change}", "Changes that a draining replica must still send before it is deleted. Reported by the catalog leader.")
	paced := m.FloatCounter("roundtable.replication.paced", "s", "Time for which this node has slowed backlogs and backfills, because they delayed its clients.")
	throttled := m.FloatCounter("roundtable.replication.link.throttled", "s", "Time for which this node has waited for the bandwidth cap of its link to the remote region.")
	histograms := &latencies{read, prometheus.NewDesc("roundtable_replication_latency_seconds",
		"Time from a write in this region to its acknowledgement by the remote region.", []string{"remote_region", "table"}, nil)}
	m.Adopt(func() error { t.Registry().Unregister(histograms); return nil }, t.Registry().Register(histograms))
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		now := read()
		o.ObserveFloat64(paced, now.Paced.Seconds())
		for region, linked := range now.Links {
			to := metric.WithAttributes(attribute.String("remote_region", region))
			o.ObserveInt64(up, metrics.Bool(linked), to)
			o.ObserveInt64(claimants, int64(now.Claimants[region]), to)
			o.ObserveFloat64(throttled, now.Throttled[region].Seconds(), to)
		}
		for _, out := range now.Outgoing {
			whose := labels(out.Region, out.Table)
			o.ObserveInt64(pending, int64(out.Pending), whose)
			o.ObserveInt64(scanning, int64(out.Scanning), whose)
			o.ObserveInt64(tombstones, out.Tombstones, whose)
			if out.Senders > 0 {
				o.ObserveFloat64(copied, out.Copied, whose)
			}
			o.ObserveFloat64(lag, out.Lag.Seconds(), whose)
			o.ObserveInt64(shipped, int64(out.States), whose)
			o.ObserveInt64(retried, int64(out.Retries), whose)
		}
		for _, d := range now.Drains {
			o.ObserveInt64(unsent, int64(d.Unsent), metric.WithAttributes(attribute.String("replica_region", d.Region), attribute.String("table", d.Table)))
		}
		for _, in := range now.Incoming {
			o.ObserveFloat64(ahead, in.Ahead.Seconds(), labels(in.Region, in.Table))
			o.ObserveInt64(conflicts, int64(in.Conflicts), labels(in.Region, in.Table))
			o.ObserveInt64(repairs, int64(in.Repaired), labels(in.Region, in.Table))
			if in.Comparing > 0 {
				o.ObserveFloat64(comparing, in.Comparing, labels(in.Region, in.Table))
			}
			if !in.Compared.IsZero() {
				o.ObserveFloat64(compared, float64(in.Compared.UnixMilli())/1000, labels(in.Region, in.Table))
			}
			o.ObserveInt64(parked, int64(in.Waiting), labels(in.Region, in.Table))
			for outcome, n := range map[string]uint64{
				"accepted": in.Accepted, "behind": in.Behind, "identical": in.Identical, "parked": in.Parked, "failed": in.Failed,
			} {
				o.ObserveInt64(received, int64(n), labels(in.Region, in.Table, attribute.String("outcome", outcome)))
			}
		}
	})
}

func labels(region, table string, more ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributes(append(more, attribute.String("remote_region", region), attribute.String("table", table))...)
}

type latencies struct {
	read    func() replication.Metrics
	latency *prometheus.Desc
}

// Describe declares the latency to Prometheus: OpenTelemetry has no histogram that
// is read rather than recorded.
func (m *latencies) Describe(descs chan<- *prometheus.Desc) { descs <- m.latency }

// Collect gives Prometheus the latencies.
func (m *latencies) Collect(metrics chan<- prometheus.Metric) {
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
