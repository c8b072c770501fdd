package strong

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/replication/strong/internal/relocate"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A table keeps its streams when it becomes strong, as it does when it moves back: the new partitions
// get the key ranges and shard numbers of the old ones, their records, and the cursors of triggers.

const streamsFeature = "Converting a table with a stream"

// hasStreams reports whether a table has a stream that can be read, even a disabled one.
func (s site) hasStreams(t *catalog.Table) bool {
	last := t.LatestStream()
	return last != nil && !t.StreamExpired(last, s.regional.Now().UnixMilli())
}

// hasSequenceTimes reports whether the region writes stream records that older clusters cannot store.
func (s site) hasSequenceTimes() bool { return s.state().Region.Level >= command.VersionSequenceTimes }

// copyStreams fills the partitions that are about to replace the fenced ones of a table.
func (c *converter) copyStreams(ctx context.Context, from, to hosted.Located) error {
	if !slices.ContainsFunc(to.Table.AllPartitions(), func(p *catalog.Partition) bool { return p.Shard != 0 }) {
		return nil // the table was entered without streams
	}
	if !sameRanges(from.Table, to.Table) {
		return abortError{errors.New("a partition has split before its stream was copied")}
	}
	if err := errors.Join(from.Node.Maintenance.ApplySettings(ctx, from.Table), to.Node.Maintenance.ApplySettings(ctx, to.Table)); err != nil {
		return err
	}
	pairs := make([]relocate.Pair, len(to.Table.Partitions))
	for i, p := range to.Table.Partitions {
		sources := append(ancestorsOf(p, from), recordsOf(from.Node, from.Table.Partitions[i], 0))
		pairs[i] = relocate.Pair{Target: to.Node.GroupClient(p.Group), Ancestors: sources}
	}
	if err := relocate.CopyStreams(ctx, pairs); err != nil {
		return fmt.Errorf("copy the stream (if it is large, shrink it with roundtable purge): %w", err)
	}
	return c.copyCursors(ctx, from, to)
}
