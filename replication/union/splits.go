package union

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/replication/internal/relocate"
	"github.com/roundtabledb/roundtable/replication/union/internal/embedded"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Conversions and moves work on a fixed list of partitions. No split begins once either is on
// record (catalog.State.CheckSplit), so they only have to wait for those in progress.

var (
	errSplitting = waitError{errors.New("waiting for a partition split to finish")}
	errOldRegion = waitError{errors.New("waiting for cluster version 8 in this region, which the stream's closed shards need")}
)

// withClosedShards returns the partitions of a table that is about to move. Each lists the retired
// partitions whose stream records its copy will hold.
func (mv *mover) withClosedShards(ctx context.Context, there *catalog.Table, l *embedded.Node) ([]*catalog.Partition, error) {
	byLo, shards := map[string][]catalog.ClosedShard{}, map[cluster.GroupID]cluster.GroupID{}
	for _, p := range there.Retired { // parents first
		events, err := l.Router().Events(ctx, p, dispatch.EventsRequest{})
		if err != nil {
			return nil, err
		}
		closed := catalog.ClosedShard{Shard: p.ShardNumber(), ParentShard: shards[p.Parent], ClosedMillis: p.Split.RetiredMillis}
		for _, s := range events.Streams {
			closed.Spans = append(closed.Spans, catalog.ShardSpan{Stream: s.ID, First: s.First, End: s.End})
		}
		if len(closed.Spans) > 0 {
			byLo[string(p.Lo)], shards[p.Group] = append(byLo[string(p.Lo)], closed), closed.Shard
		}
	}
	if len(shards) > 0 && mv.state().Region.Level < command.EighthLevel {
		return nil, errOldRegion
	}
	like := make([]*catalog.Partition, len(there.Partitions))
	for i, p := range there.Partitions {
		like[i] = &catalog.Partition{
			Lo: p.Lo, Hi: p.Hi, Shard: p.ShardNumber(), ParentShard: shards[p.Parent], ClosedShards: byLo[string(p.Lo)],
		}
	}
	return like, nil
}

// ancestorsOf returns the sources of a copy's closed shards, except those that have expired since.
func ancestorsOf(target *catalog.Partition, there *catalog.Table, l *embedded.Node) (ancestors []relocate.Ancestor) {
	for _, closed := range target.ClosedShards {
		i := slices.IndexFunc(there.Retired, func(p *catalog.Partition) bool { return p.ShardNumber() == closed.Shard })
		if i < 0 {
			continue
		}
		read := func(ctx context.Context, from uint64, limit, maxBytes int) (machine.Events, error) {
			return l.Router().Events(ctx, there.Retired[i], dispatch.EventsRequest{From: from, Limit: limit, MaxBytes: maxBytes})
		}
		ancestors = append(ancestors, relocate.Ancestor{End: closed.Spans[len(closed.Spans)-1].End, Events: read})
	}
	return ancestors
}

// sameRanges reports whether two tables are partitioned alike.
func sameRanges(a, b *catalog.Table) bool {
	return slices.EqualFunc(a.Partitions, b.Partitions, func(p, q *catalog.Partition) bool {
		return bytes.Equal(p.Lo, q.Lo) && bytes.Equal(p.Hi, q.Hi)
	})
}

// copyOf returns the partition of a moved table that was copied from p, or nil. It may have split since.
func copyOf(moved *catalog.Table, p *catalog.Partition) *catalog.Partition {
	for _, q := range moved.AllPartitions() {
		if q.Shard == p.ShardNumber() && bytes.Equal(q.Lo, p.Lo) {
			return q
		}
	}
	return nil
}
