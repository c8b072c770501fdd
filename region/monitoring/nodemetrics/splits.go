package nodemetrics

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/split"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// observeSplits exports the split counters of all clusters.
func observeSplits(m *metrics.Set, env *service.Env) {
	splits := m.IntCounter("roundtable.partition.splits", "{split}", "Splits that the node has published or canceled, by reason and outcome.")
	pause := m.FloatCounter("roundtable.partition.split.pause", "s", "Time for which the splits that the node committed have paused writes.")
	longest := m.FloatGauge("roundtable.partition.split.pause.max", "s", "Longest write pause of a split that the node has committed since it started.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		counts := map[split.Outcome]uint64{}
		var total, most time.Duration
		for _, n := range env.Clusters().Nodes() {
			stats := n.Splitter.Stats()
			for outcome, count := range stats.Outcomes {
				counts[outcome] += count
			}
			total, most = total+stats.PauseTotal, max(most, stats.PauseMax)
		}
		for key, count := range counts {
			o.ObserveInt64(splits, int64(count), metric.WithAttributes(attribute.String("reason", string(key.Reason)), attribute.String("outcome", key.Outcome)))
		}
		o.ObserveFloat64(pause, total.Seconds())
		o.ObserveFloat64(longest, most.Seconds())
	})
}

// observeAutoSplit registers the gauges of automatic splits.
func observeAutoSplit(m *metrics.Set, env *service.Env) {
	oversized := m.IntGauge("roundtable.partitions.oversized", "{partition}", "Partitions above --partition-bytes. Only the leader of the catalog counts them.")
	hot := m.IntGauge("roundtable.partitions.hot_keys", "{partition}", "Saturated or throttled partitions in which one key has most of the load. Only the leader of the catalog counts them.")
	splitting := m.IntGauge("roundtable.partitions.splitting", "{partition}", "Splits in progress in the region, according to this node's catalog.")
	oldest := m.FloatGauge("roundtable.split.age", "s", "Age of the oldest split in progress, or 0.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		var oversizedCount, hotCount, splitCount int
		var age time.Duration
		for _, n := range env.Clusters().Nodes() {
			found := n.AutoSplit.Status()
			oversizedCount, hotCount = oversizedCount+found.OversizedCount, hotCount+found.HotKeyCount
			for _, split := range Splits(n.Catalog().State()) {
				splitCount, age = splitCount+1, max(age, env.Node().Now().Sub(split.Began))
			}
		}
		o.ObserveInt64(oversized, int64(oversizedCount))
		o.ObserveInt64(hot, int64(hotCount))
		o.ObserveInt64(splitting, int64(splitCount))
		o.ObserveFloat64(oldest, age.Seconds())
	})
}

// Splits lists a cluster's splits in progress, in order of group.
func Splits(s *catalog.State) (splits []status.SplitStatus) {
	for _, child := range s.Pending {
		p := s.Groups[child.Parent]
		table, ok := s.TableByID(p.TableID)
		if ok && child.Group == p.Split.Left {
			splits = append(splits, status.SplitStatus{
				Table: table.Name, Group: p.Group, Children: [2]cluster.GroupID{p.Split.Left, p.Split.Right},
				Reason: p.Split.Reason, Began: time.UnixMilli(p.Split.BeganMillis).UTC(),
			})
		}
	}
	slices.SortFunc(splits, func(a, b status.SplitStatus) int { return cmp.Compare(a.Group, b.Group) })
	return splits
}
