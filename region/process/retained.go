package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster/hosted"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// deletedTables describes the deleted tables that still retain a stream.
func (p *Process) deletedTables(clusters hosted.List, members map[*node.Node][]node.NodeStatus) (tables []TableStatus) {
	for _, at := range clusters.Deleted() {
		status := tableStatus(at.Table, p.node.Region(), at.Table.AllPartitions(), members[at.Node])
		status.Replicas = nil
		status.Status = "DELETED"
		tables = append(tables, status)
	}
	slices.SortFunc(tables, func(a, b TableStatus) int { return cmp.Compare(a.Name, b.Name) })
	return tables
}

// retainedStreams sums, by table name, the stream records of the partitions that this process
// leads. It includes strong and deleted tables.
func (p *Process) retainedStreams() map[string]node.Retained {
	sums := map[string]node.Retained{}
	for _, n := range p.Clusters().Nodes() {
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

// droppedConflicts sums, by name of a global table, the conflict records that the partitions which
// this node leads have dropped.
func (p *Process) droppedConflicts() map[string]journal.Dropped {
	sums, state := map[string]journal.Dropped{}, p.node.Catalog().State()
	for _, g := range p.node.Host().Groups() {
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

// observeRetained exports retainedStreams and droppedConflicts until the result is unregistered.
func (p *Process) observeRetained() (metric.Registration, error) {
	meter := p.telemetry.Meters().Meter("github.com/roundtabledb/roundtable/node")
	records, recordsErr := meter.Int64ObservableGauge("roundtable.stream.retained.records", metric.WithUnit("{record}"),
		metric.WithDescription("Stream records retained by the partitions that the node leads, by table, including deleted tables."))
	size, sizeErr := meter.Int64ObservableGauge("roundtable.stream.retained", metric.WithUnit("By"),
		metric.WithDescription("Size of the keys and images in retained stream records written at cluster version 7 or later."))
	dropped, droppedErr := meter.Int64ObservableGauge("roundtable.conflict.dropped.records", metric.WithUnit("{record}"),
		metric.WithDescription("Records missing from the full conflict logs of the partitions that the node leads. Returns to 0 once they would have expired."))
	if err := errors.Join(recordsErr, sizeErr, droppedErr); err != nil {
		return nil, fmt.Errorf("stream retention metrics: %w", err)
	}
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		for name, sum := range p.retainedStreams() {
			table := metric.WithAttributes(attribute.String("table", name))
			o.ObserveInt64(records, int64(sum.StreamRecords), table)
			o.ObserveInt64(size, sum.StreamBytes, table)
		}
		for name, sum := range p.droppedConflicts() {
			if sum.Exact || sum.Count > 0 {
				o.ObserveInt64(dropped, int64(sum.Count), metric.WithAttributes(attribute.String("table", name)))
			}
		}
		return nil
	}, records, size, dropped)
}
