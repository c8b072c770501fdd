package strong

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/replication/strong/internal/relocate"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// Conversions and moves work on a fixed list of partitions. No split begins once either is on
// record (catalog.State.CheckSplit), so they only have to wait for those in progress.

var (
	errSplitting  = waitError{errors.New("waiting for a partition split to finish")}
	errOldNumbers = waitError{errors.New("waiting for cluster version 13 in this region, which the stream's sequence numbers need")}
)

// withClosedShards returns the partitions of a table that is about to move. Each lists the retired
// partitions whose stream records its copy will hold.
func withClosedShards(ctx context.Context, from hosted.Located) ([]*catalog.Partition, error) {
	byLo, shards := map[string][]catalog.ClosedShard{}, map[cluster.GroupID]cluster.GroupID{}
	// A partition that is itself a copy passes on the closed shards that it holds.
	inherit := func(p *catalog.Partition) (parent cluster.GroupID) {
		byLo[string(p.Lo)] = append(byLo[string(p.Lo)], p.ClosedShards...)
		return cmp.Or(p.ParentShard, shards[p.Parent])
	}
	for _, p := range from.Table.Retired { // parents first
		events, err := from.Node.Router().Events(ctx, p, dispatch.EventsRequest{})
		if err != nil {
			return nil, err
		}
		closed := catalog.ClosedShard{Shard: p.ShardNumber(), ParentShard: inherit(p), ClosedMillis: p.Split.RetiredMillis}
		for _, x := range events.Streams {
			closed.Spans = append(closed.Spans, catalog.ShardSpan{Stream: x.ID, First: x.First, End: x.End})
		}
		if len(closed.Spans) > 0 {
			byLo[string(p.Lo)], shards[p.Group] = append(byLo[string(p.Lo)], closed), closed.Shard
		}
	}
	like := make([]*catalog.Partition, len(from.Table.Partitions))
	for i, p := range from.Table.Partitions {
		parent := inherit(p)
		like[i] = &catalog.Partition{Lo: p.Lo, Hi: p.Hi, Shard: p.ShardNumber(), ParentShard: parent, ClosedShards: byLo[string(p.Lo)]}
	}
	return like, nil
}

// ancestorsOf returns the retired partitions that have the records of a copy's closed shards. The other
// shards have expired, or their records are in the partition that follows.
func ancestorsOf(target *catalog.Partition, from hosted.Located) (ancestors []relocate.Ancestor) {
	for _, p := range from.Table.Retired { // parents first
		var end uint64
		for _, closed := range target.ClosedShards {
			held := slices.ContainsFunc(p.ClosedShards, func(c catalog.ClosedShard) bool { return c.Shard == closed.Shard })
			if held || p.ShardNumber() == closed.Shard {
				end = closed.Spans[len(closed.Spans)-1].End
			}
		}
		if end != 0 {
			ancestors = append(ancestors, recordsOf(from.Node, p, end))
		}
	}
	return ancestors
}

func recordsOf(n *node.Node, p *catalog.Partition, end uint64) relocate.Ancestor {
	return relocate.Ancestor{End: end, Events: func(ctx context.Context, from uint64, limit, maxBytes int) (journal.Events, error) {
		return n.Router().Events(ctx, p, dispatch.EventsRequest{From: from, Limit: limit, MaxBytes: maxBytes})
	}}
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
