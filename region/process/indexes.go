package process

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/node"
)

// IndexStatus is one partitioned GSI.
type IndexStatus struct {
	Table string             `json:"table"`
	Index string             `json:"index"`
	Phase catalog.IndexPhase `json:"phase"`
	// Percent estimates the progress of the backfill.
	Percent int `json:"percent,omitempty"`
	// Lag is how far the index is behind its table.
	Lag time.Duration `json:"lagNanos"`
	// Damage is why the index is being rebuilt, if it is.
	Damage     string            `json:"damage,omitempty"`
	Partitions []PartitionStatus `json:"partitions"`
}

// openIndexes creates the service of partitioned indexes. Every node has it, whatever its default,
// because a tag can turn them on.
func (p *Process) openIndexes() error {
	meter := p.env.Meters.Meter("github.com/roundtabledb/roundtable/gsi")
	delay, delayErr := meter.Float64Histogram("roundtable.index.delivery.duration", metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 1, 5, 30),
		metric.WithDescription("Time from a write until a partitioned index has it, for the oldest write of each batch."))
	lag, lagErr := meter.Float64ObservableGauge("roundtable.index.lag", metric.WithUnit("s"),
		metric.WithDescription("How far a partitioned index is behind the table partitions that this node leads."))
	rebuilds, rebuildsErr := meter.Int64ObservableCounter("roundtable.index.rebuilds", metric.WithUnit("{index}"),
		metric.WithDescription("Partitioned indexes that this node found damaged, after a journal gap, a rollback or a verification. Normally 0."))
	if err := errors.Join(delayErr, lagErr, rebuildsErr); err != nil {
		return fmt.Errorf("index metrics: %w", err)
	}
	p.indexes = gsi.New(gsi.Options{
		Node: p.node, Feed: p.env.Feed, Default: p.config.PartitionedIndexes, Tuning: p.config.Tuning.Indexes, Logger: p.env.Logger,
		Delivered: func(lag time.Duration) { delay.Record(context.Background(), lag.Seconds()) },
	})
	p.loops = append(p.loops, p.indexes.Run)
	observed, err := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		for name, behind := range p.indexes.Lags() {
			table, index := splitIndexName(name)
			o.ObserveFloat64(lag, behind.Seconds(), metric.WithAttributes(attribute.String("table", table), attribute.String("index", index)))
		}
		o.ObserveInt64(rebuilds, int64(p.indexes.Rebuilds()))
		return nil
	}, lag, rebuilds)
	if err == nil {
		p.closers = append(p.closers, observed.Unregister)
	}
	return err
}

// splitIndexName is the inverse of catalog.IndexTableName.
func splitIndexName(name string) (table, index string) {
	table, index, _ = strings.Cut(name, catalog.IndexTableName("", ""))
	return table, index
}

// indexStatus lists the partitioned indexes, and the tables that would gain from them.
func indexStatus(state *catalog.State, nodes []node.NodeStatus, reports map[cluster.NodeID]report) (all []IndexStatus, suggested []string) {
	for _, name := range state.TableNames() {
		if gsi.Suggested(state, state.Tables[name]) {
			suggested = append(suggested, name)
		}
		for _, hidden := range state.Tables[name].IndexTables {
			status := IndexStatus{Phase: hidden.IndexOf.Phase, Percent: hidden.IndexOf.Percent, Damage: hidden.IndexOf.Damage}
			status.Table, status.Index = splitIndexName(hidden.Name)
			for _, r := range reports {
				status.Lag = max(status.Lag, r.IndexLags[hidden.Name])
			}
			status.Partitions = tableStatus(hidden, "", hidden.Partitions, nodes).Partitions
			all = append(all, status)
		}
	}
	return all, suggested
}
