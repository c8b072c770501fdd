package feed

import (
	"bytes"
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// fanOut is how many partitions a Client addresses at a time.
const fanOut = 32

// partition is a partition's record, with the node through which it is reached.
type partition struct {
	*catalog.Partition
	node *node.Node
}

// journal is a consistent read. It returns a splitError if the record is out of date.
func (p partition) journal(ctx context.Context) (*journal.State, error) {
	s, err := p.node.GroupClient(p.Group).Journal(ctx)
	if err == nil && s.Retired() && !p.Retired() {
		return nil, splitError{p.Group}
	}
	return s, err
}

// execute returns a splitError if the partition refuses the request because it has split.
func (p partition) execute(ctx context.Context, req command.JournalRequest) (command.JournalReply, error) {
	reply, err := execute(ctx, p.node.GroupClient(p.Group), req)
	if storage.KindOf(err) == storage.WrongPartition {
		err = splitError{p.Group}
	}
	return reply, err
}

// withPartitions is acrossSplits for the region's record of a table.
func (c *Client) withPartitions(ctx context.Context, t *catalog.Table, f func(hosted.Located) error) error {
	at, err := c.locate(t)
	if err != nil {
		return err
	}
	return acrossSplits(ctx, at, f)
}

func overlapping(partitions []*catalog.Partition, lo, hi []byte) (found []*catalog.Partition) {
	below := func(key, bound []byte) bool { return len(bound) == 0 || bytes.Compare(key, bound) < 0 }
	for _, p := range partitions {
		if below(p.Lo, hi) && below(lo, p.Hi) {
			found = append(found, p)
		}
	}
	return found
}

// each calls f for the current partitions of a table concurrently, and returns the first error.
func each(ctx context.Context, at hosted.Located, f func(context.Context, int, partition) error) error {
	return concurrently(ctx, at.Node, at.Table.Partitions, f)
}

// eachRetired is each for the retired partitions. It ignores a failure at one that has been deleted.
func eachRetired(ctx context.Context, at hosted.Located, f func(context.Context, int, partition) error) error {
	return concurrently(ctx, at.Node, at.Table.Retired, func(ctx context.Context, i int, p partition) error {
		err := f(ctx, i, p)
		if at.Node.Catalog().State().Groups[p.Group] == nil {
			return nil
		}
		return err
	})
}

func concurrently(ctx context.Context, n *node.Node, partitions []*catalog.Partition, f func(context.Context, int, partition) error) error {
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.SetLimit(fanOut)
	for i, p := range partitions {
		tasks.Go(func() error { return f(ctx, i, partition{p, n}) })
	}
	return tasks.Wait()
}
