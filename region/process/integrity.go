package process

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/node"
)

func (o operator) Verify(ctx context.Context, table string, progress func(node.Verification)) (node.Verification, error) {
	return o.process.Clusters().Verify(ctx, table, progress)
}

// integrityFacts sums up the members of a process.
type integrityFacts struct {
	// scrubs and comparisons have an element for each member.
	scrubs, comparisons []node.CheckStatus
	findings            []node.Finding
	slowDisk            bool
	lastSync            time.Duration
}

func (f *integrityFacts) add(n *node.Node) {
	status, latency := n.Integrity(), n.Host().DiskLatency()
	f.scrubs, f.comparisons = append(f.scrubs, status.Scrub), append(f.comparisons, status.Comparison)
	f.findings = append(f.findings, status.Findings...)
	f.slowDisk, f.lastSync = f.slowDisk || latency.Slow, max(f.lastSync, latency.Last)
}

type integrityMetrics struct {
	checked, overdue, findings, found, slow metric.Int64ObservableGauge
	sync                                    metric.Float64ObservableGauge
}

func newIntegrityMetrics(meter metric.Meter) (*integrityMetrics, []metric.Observable, error) {
	m := new(integrityMetrics)
	var errs [6]error
	m.checked, errs[0] = meter.Int64ObservableGauge("roundtable.integrity.checked.timestamp", metric.WithUnit("s"),
		metric.WithDescription("Unix time of the node's last complete check, or 0 if there has been none. The check is scrub (its files) or comparison (the peers of its partitions)."))
	m.overdue, errs[1] = meter.Int64ObservableGauge("roundtable.integrity.overdue",
		metric.WithDescription("1 if the check is late by more than its interval, and by at least an hour, otherwise 0."))
	m.findings, errs[2] = meter.Int64ObservableGauge("roundtable.integrity.findings", metric.WithUnit("{finding}"),
		metric.WithDescription("Recent findings by kind (damaged-file, divergent-peer or no-majority) and state (repairing, repaired or blocked). They survive a restart."))
	m.found, errs[3] = meter.Int64ObservableGauge("roundtable.integrity.found.timestamp", metric.WithUnit("s"),
		metric.WithDescription("Unix time of the node's latest finding, or 0 if it has none."))
	m.slow, errs[4] = meter.Int64ObservableGauge("roundtable.disk.slow",
		metric.WithDescription("1 while the node avoids leading partitions because its disk is slow, otherwise 0."))
	m.sync, errs[5] = meter.Float64ObservableGauge("roundtable.disk.sync", metric.WithUnit("s"),
		metric.WithDescription("Duration of the latest fsync on the disk of the write-ahead log."))
	return m, []metric.Observable{m.checked, m.overdue, m.findings, m.found, m.slow, m.sync}, errors.Join(errs[:]...)
}

func (m *integrityMetrics) observe(o metric.Observer, f integrityFacts, now time.Time) {
	o.ObserveInt64(m.slow, one(f.slowDisk))
	o.ObserveFloat64(m.sync, f.lastSync.Seconds())
	for name, members := range map[string][]node.CheckStatus{"scrub": f.scrubs, "comparison": f.comparisons} {
		var oldest time.Time
		var overdue bool
		for i, c := range members {
			if i == 0 || c.Completed.Before(oldest) {
				oldest = c.Completed
			}
			overdue = overdue || c.Overdue(now)
		}
		check := metric.WithAttributes(attribute.String("check", name))
		o.ObserveInt64(m.checked, max(0, oldest.Unix()), check)
		o.ObserveInt64(m.overdue, one(overdue), check)
	}
	var latest int64
	counts := map[[2]string]int64{}
	for _, finding := range f.findings {
		latest = max(latest, finding.Time.Unix())
		counts[[2]string{string(finding.Kind), string(finding.State)}]++
	}
	o.ObserveInt64(m.found, latest)
	for _, kind := range []string{string(node.DamagedFile), string(node.DivergentPeer), string(node.NoMajority)} {
		for _, state := range []string{string(node.Repairing), string(node.Repaired), string(node.Blocked)} {
			o.ObserveInt64(m.findings, counts[[2]string{kind, state}], metric.WithAttributes(attribute.String("kind", kind), attribute.String("state", state)))
		}
	}
}
