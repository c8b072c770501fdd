package nodemetrics

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/metrics"
)

// failureDomain is a node or a zone.
type failureDomain struct{ kind, name string }

// atRisk counts, for every node and zone, the partitions that avoidably depend on it.
func (s ClusterReport) atRisk() map[failureDomain]int {
	counts := map[failureDomain]int{}
	for _, m := range s.Nodes {
		counts[failureDomain{"node", string(m.ID)}] = 0
		if m.Zone != "" {
			counts[failureDomain{"zone", m.Zone}] = 0
		}
	}
	for kind, all := range map[string][]status.Critical{"node": s.Redundancy.CriticalNodes, "zone": s.Redundancy.CriticalZones} {
		for _, c := range all {
			if !c.Unavoidable {
				counts[failureDomain{kind, c.Name}] = c.Partitions.Count
			}
		}
	}
	return counts
}

// observeRedundancy exports the redundancy of clusters.
func observeRedundancy(m *metrics.Set, reports *ClusterReports) {
	partitions := m.IntGauge("roundtable.redundancy.partitions", "{partition}", "Partitions by problem: under_replicated, misplaced, leaderless or unknown. Only the leader of a cluster's catalog reports them.")
	critical := m.IntGauge("roundtable.redundancy.at_risk", "{partition}", "Partitions that would have no quorum if the named node or zone failed. Always 0 if the cluster has fewer than three nodes or zones.")
	m.OnScrape(func(ctx context.Context, o metric.Observer) {
		for name, report := range reports.Latest(ctx) {
			r := report.Redundancy
			for problem, list := range map[string]status.Partitions{
				"under_replicated": r.UnderReplicated, "misplaced": r.Misplaced, "leaderless": r.Leaderless, "unknown": r.Unknown,
			} {
				o.ObserveInt64(partitions, int64(list.Count), metric.WithAttributes(attribute.String("cluster_name", name), attribute.String("problem", problem)))
			}
			for at, count := range report.atRisk() {
				o.ObserveInt64(critical, int64(count),
					metric.WithAttributes(attribute.String("cluster_name", name), attribute.String("kind", at.kind), attribute.String("name", at.name)))
			}
		}
	})
}
