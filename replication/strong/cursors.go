package strong

import (
	"bytes"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Triggers commit their cursors every few seconds. A conversion waits up to cursorWait for that.
const (
	cursorWait = 8 * time.Second
	cursorPoll = 250 * time.Millisecond
)

// cursorWorkers is how many partitions get their cursors at a time. Each takes round trips between regions.
const cursorWorkers = 32

// requireHandled refuses a table whose triggers have a backlog, because a conversion that fails in its
// last step loses the stream records.
func (f fences) requireHandled(ctx context.Context, t *catalog.Table) error {
	if f.regional.Catalog().State().Region.Triggers == 0 {
		return nil
	}
	deadline := time.Now().Add(cursorWait)
	for pending := t.AllPartitions(); len(pending) > 0; {
		events, err := f.regional.Router().Events(ctx, pending[0], dispatch.EventsRequest{})
		switch {
		case err != nil:
			return err
		case !slices.ContainsFunc(events.Cursors, func(c command.StreamCursor) bool { return c.Next < events.Next }):
			pending = pending[1:]
		case time.Now().After(deadline):
			return storage.Validationf("Table %s has stream records that a trigger has not handled. "+
				"Let it catch up or delete it before giving the table MultiRegionConsistency STRONG.", t.Name)
		default:
			loop.Sleep(ctx, cursorPoll) // the next read notices the end of ctx
		}
	}
	return nil
}

// copyCursors gives the new partitions of a table this region's stream cursors. A copy also has
// the records of its closed shards, so its cursor is the oldest of theirs that has not finished.
func (s site) copyCursors(ctx context.Context, from, to hosted.Located) error {
	if s.state().Region.Triggers == 0 {
		return nil
	}
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.SetLimit(cursorWorkers)
	for _, target := range to.Table.Partitions {
		tasks.Go(func() error { return s.copyCursorsTo(ctx, from, to.Node, target) })
	}
	return tasks.Wait()
}

func (s site) copyCursorsTo(ctx context.Context, from hosted.Located, to *node.Node, target *catalog.Partition) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	copied := map[string]bool{}
	for _, source := range from.Table.AllPartitions() { // parents first
		if !bytes.Equal(source.Lo, target.Lo) {
			continue
		}
		events, err := from.Node.Router().Events(ctx, source, dispatch.EventsRequest{})
		if err != nil {
			return err
		}
		for _, c := range events.Cursors {
			unfinished := func(s layout.Stream) bool { return s.ID == c.Stream && (s.End == 0 || c.Next < s.End) }
			if c.Region != s.region || copied[c.Name] || !slices.ContainsFunc(events.Streams, unfinished) {
				continue
			}
			copied[c.Name] = true
			req := &command.CursorRequest{Op: command.ImportStreamCursor, StreamCursor: c}
			res, err := to.GroupClient(target.Group).Execute(ctx, &command.Command{Kind: command.Cursor, Cursor: req})
			if err != nil {
				return err
			}
			if res.Err != nil {
				return res.Err
			}
		}
	}
	return nil
}
