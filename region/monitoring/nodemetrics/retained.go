package nodemetrics

import (
	"cmp"
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/problem"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// retainedStreams sums, by table name, the stream records of the partitions that this process
// leads. It includes strong and deleted tables.
func retainedStreams(env *service.Env) map[string]status.Retained {
	sums := map[string]status.Retained{}
	for _, n := range env.Clusters().Nodes() {
		state := n.Catalog().State()
		for _, g := range n.Host().Groups() {
			m := g.Machine().Meta()
			t, _ := state.TableByID(m.Table)
			if t = cmp.Or(t, state.Past[m.Table]); t == nil || len(m.Streams) == 0 || !g.IsLeader() {
				continue
			}
			sum := sums[t.Name]
			sum.StreamRecords += m.NextEvent - m.FirstEvent
			sum.StreamBytes += m.EventBytes
			sums[t.Name] = sum
		}
	}
	return sums
}

// openShards counts, by table name, the open stream shards that this process leads.
func openShards(env *service.Env) map[string]int64 {
	counts := map[string]int64{}
	for _, n := range env.Clusters().Nodes() {
		state := n.Catalog().State()
		for _, g := range n.Host().Groups() {
			m := g.Machine().Meta()
			if t, ok := state.TableByID(m.Table); ok && m.StreamEnabled() && !m.Retired() && g.IsLeader() {
				counts[t.Name]++
			}
		}
	}
	return counts
}

// droppedConflicts sums, by name of a global table, the conflict records that the partitions which
// this node leads have dropped.
func droppedConflicts(env *service.Env) map[string]journal.Dropped {
	sums, state := map[string]journal.Dropped{}, env.Node().Catalog().State()
	for _, g := range env.Node().Host().Groups() {
		if t, ok := state.TableByID(g.Machine().Meta().Table); ok && t.Global != nil && g.IsLeader() {
			dropped := g.Machine().DroppedConflicts()
			if sum, ok := sums[t.Name]; ok {
				dropped = dropped.Plus(sum)
			}
			sums[t.Name] = dropped
		}
	}
	return sums
}

func conflictProblems(env *service.Env) func(*problem.List) {
	return func(l *problem.List) {
		for table, dropped := range droppedConflicts(env) {
			if dropped.Count > 0 {
				l.Add(problem.ConflictRecordsDropped, problem.Subject{}, "the conflict log was full, and lacks some lost writes").Tables(table)
			}
		}
	}
}

// observeRetained exports retainedStreams, openShards and droppedConflicts.
func observeRetained(m *metrics.Set, env *service.Env) {
	records := m.IntGauge("roundtable.stream.retained.records", "{record}", "Stream records retained by the partitions that the node leads, by table, including deleted tables.")
	size := m.IntGauge("roundtable.stream.retained", "By", "Size of the keys and images in retained stream records written at cluster version 7 or later.")
	open := m.IntGauge("roundtable.stream.open.shards", "{shard}", "Open stream shards that the node leads, by table. A disabled stream has none.")
	dropped := m.IntGauge("roundtable.conflict.dropped.records", "{record}", "Records missing from the full conflict logs of the partitions that the node leads. Returns to 0 once they would have expired.")
	m.OnScrape(func(_ context.Context, o metric.Observer) {
		for name, sum := range retainedStreams(env) {
			table := metric.WithAttributes(attribute.String("table", name))
			o.ObserveInt64(records, int64(sum.StreamRecords), table)
			o.ObserveInt64(size, sum.StreamBytes, table)
		}
		for name, count := range openShards(env) {
			o.ObserveInt64(open, count, metric.WithAttributes(attribute.String("table", name)))
		}
		for name, sum := range droppedConflicts(env) {
			if sum.Exact || sum.Count > 0 {
				o.ObserveInt64(dropped, int64(sum.Count), metric.WithAttributes(attribute.String("table", name)))
			}
		}
	})
}
