package nodemetrics

import (
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// integrityFacts sums up the members of a process.
type integrityFacts struct {
	// scrubs and comparisons have an element for each member.
	scrubs, comparisons []status.Check
	findings            []finding.Finding
	slowDisk            bool
	lastSync            time.Duration
}

func (f *integrityFacts) add(n *node.Node) {
	status, latency := n.Checker.Status(), n.Host().DiskLatency()
	f.scrubs, f.comparisons = append(f.scrubs, status.Scrub), append(f.comparisons, status.Comparison)
	f.findings = append(f.findings, status.Findings...)
	f.slowDisk, f.lastSync = f.slowDisk || latency.Slow, max(f.lastSync, latency.Last)
}

// integrityMetrics declares the metrics, and returns their callback.
func integrityMetrics(m *metrics.Set) func(o metric.Observer, f integrityFacts, now time.Time) {
	checked := m.IntGauge("roundtable.integrity.checked.timestamp", "s", "Unix time of the node's last complete check, or 0 if there has been none. The check is scrub (its files) or comparison (the peers of its partitions).")
	overdue := m.IntGauge("roundtable.integrity.overdue", "", "1 if the check is late by more than its interval, and by at least an hour, otherwise 0.")
	findings := m.IntGauge("roundtable.integrity.findings", "{finding}", "Recent findings by kind (damaged-file, count-mismatch, divergent-peer or no-majority) and state (repairing, repaired or blocked). They survive a restart.")
	found := m.IntGauge("roundtable.integrity.found.timestamp", "s", "Unix time of the node's latest finding, or 0 if it has none.")
	slow := m.IntGauge("roundtable.disk.slow", "", "1 while the node avoids leading partitions because its disk is slow, otherwise 0.")
	sync := m.FloatGauge("roundtable.disk.sync", "s", "Duration of the latest fsync on the disk of the write-ahead log.")
	return func(o metric.Observer, f integrityFacts, now time.Time) {
		o.ObserveInt64(slow, metrics.Bool(f.slowDisk))
		o.ObserveFloat64(sync, f.lastSync.Seconds())
		for name, members := range map[string][]status.Check{"scrub": f.scrubs, "comparison": f.comparisons} {
			var oldest time.Time
			var late bool
			for i, c := range members {
				if i == 0 || c.Completed.Before(oldest) {
					oldest = c.Completed
				}
				late = late || c.Overdue(now)
			}
			check := metric.WithAttributes(attribute.String("check", name))
			o.ObserveInt64(checked, max(0, oldest.Unix()), check)
			o.ObserveInt64(overdue, metrics.Bool(late), check)
		}
		var latest int64
		counts := map[[2]string]int64{}
		for _, finding := range f.findings {
			latest = max(latest, finding.Time.Unix())
			counts[[2]string{string(finding.Kind), string(finding.State)}]++
		}
		o.ObserveInt64(found, latest)
		for _, kind := range []string{string(finding.DamagedFile), string(finding.CountMismatch), string(finding.DivergentPeer), string(finding.NoMajority)} {
			for _, state := range []string{string(finding.Repairing), string(finding.Repaired), string(finding.Blocked)} {
				o.ObserveInt64(findings, counts[[2]string{kind, state}], metric.WithAttributes(attribute.String("kind", kind), attribute.String("state", state)))
			}
		}
	}
}
