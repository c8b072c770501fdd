package relocate

import (
	"context"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// CopyStreams copies only stream records, from partitions that already refuse writes. The last
// Ancestor of each pair stands for its source, and needs no End. The sources are only read, so the
// caller can abandon the copy. Like Copy, it resumes where an earlier call has stopped.
func CopyStreams(ctx context.Context, pairs []Pair) error {
	all := make([]*copier, len(pairs))
	for i, p := range pairs {
		all[i] = &copier{Pair: p}
	}
	return each(ctx, all, copyWorkers, (*copier).copyStreams)
}

func (c *copier) copyStreams(ctx context.Context) error {
	if _, err := c.send(ctx, new(command.ImportBatch)); err != nil || c.cursor.Done {
		return err
	}
	source := &c.Ancestors[len(c.Ancestors)-1]
	log, err := source.Events(ctx, 0, 0, 0)
	if err != nil {
		return err
	}
	source.End = log.Next
	for _, a := range c.Ancestors {
		for c.cursor.Event < a.End {
			if err := c.copyAncestor(ctx, a); err != nil {
				return err
			}
		}
	}
	last := &command.ImportBatch{Next: c.cursor, FirstEvent: min(keepAll, c.cursor.Event)}
	last.Next.Step, last.Next.Done = c.cursor.Step+1, true
	for _, s := range log.Streams[max(0, len(log.Streams)-limits.MaxRetainedStreams):] {
		last.Streams = append(last.Streams, command.ImportStream(s))
	}
	return c.deliver(ctx, last)
}
