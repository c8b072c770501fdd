package shard

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A table that has moved into its last region has no retired partitions from before the move. Their
// records are in their descendants (see catalog.ClosedShard). This package represents each such shard
// by a retired partition with the descendant's group.

// WithClosed returns a table whose retired partitions include the shards that were closed at or
// after sinceMillis.
func WithClosed(t *catalog.Table, sinceMillis int64) *catalog.Table {
	var added []*catalog.Partition
	for _, list := range [...][]*catalog.Partition{t.Partitions, t.Retired} {
		for _, holder := range list {
			for _, closed := range holder.ClosedShards {
				if closed.ClosedMillis < sinceMillis {
					continue
				}
				p := *holder
				p.Shard, p.ParentShard, p.Split = closed.Shard, closed.ParentShard, &catalog.Split{RetiredMillis: closed.ClosedMillis}
				added = append(added, &p)
			}
		}
	}
	if added == nil {
		return t
	}
	view := *t
	view.Retired = slices.Concat(t.Retired, added)
	return &view
}

// ClosedSpans returns the streams of a partition that WithClosed has added, or else nil.
func ClosedSpans(p *catalog.Partition) (spans []layout.Stream) {
	for _, closed := range p.ClosedShards {
		if closed.Shard != p.Shard {
			continue
		}
		for _, s := range closed.Spans {
			spans = append(spans, layout.Stream{ID: s.Stream, First: s.First, End: s.End})
		}
	}
	return spans
}

// IsChild reports whether the split of parent has started the shard of p.
func IsChild(p, parent *catalog.Partition) bool {
	if p.ParentShard != 0 {
		return p.ParentShard == parent.ShardNumber()
	}
	return p.Parent == parent.Group && ClosedSpans(parent) == nil
}
