package kinesis

import (
	"cmp"
	"context"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// sink sends one partition's changes to a destination.
type sink struct {
	*destination.Sink
	service *Service
	// done has the sequence numbers that need not be sent again when the batch that starts at
	// after is retried. Without it, a throttled stream might never get to the end of a batch.
	after journal.Position
	done  map[uint64]bool
}

// Deliver implements feed.Sink. A batch without records does not depend on Kinesis.
func (k *sink) Deliver(ctx context.Context, b *feed.Batch) (_ []byte, err error) {
	defer func() { k.End(err) }()
	if len(b.Records) == 0 && b.Gap == nil {
		return nil, nil
	}
	t, delivery, err := k.Begin(ctx, b)
	if t == nil || err != nil || len(b.Records) == 0 {
		return nil, err
	}
	d, _ := t.LiveKinesis()
	table := k.Source.Table.Name
	err = k.Trace(ctx, table, streamName(d.StreamARN), b, func(ctx context.Context) error { return k.send(ctx, t, delivery, b) })
	if err != nil {
		return nil, fmt.Errorf("send the changes of table %s to %s: %w", table, d.StreamARN, err)
	}
	return nil, nil
}

func (k *sink) send(ctx context.Context, t *catalog.Table, delivery catalog.Delivery, b *feed.Batch) error {
	d, _ := t.LiveKinesis()
	s, stream := k.service, streamName(d.StreamARN)
	if err := cmp.Or(s.checkGrant(t, d.StreamARN), s.config.permit(stream)); err != nil {
		return err
	}
	client, err := s.client.get(ctx)
	if err != nil {
		return err
	}
	if k.done == nil || k.after != b.After {
		k.after, k.done = b.After, map[uint64]bool{}
	}
	p := producer{
		client: client, stream: stream, done: k.done, stats: &s.stats, unordered: d.Unordered,
		encoder: encoder{Region: s.env.Region, Table: &t.Table, Group: k.Source.Partition.Group, Precision: d.Precision},
		skip: func(ctx context.Context, r *journal.Record) error {
			return s.RecordGap(ctx, t, delivery, catalog.KinesisGap{FromMillis: r.Millis, UntilMillis: r.Millis, Reason: destination.GapTooLarge})
		},
	}
	if err = p.send(ctx, b.Records); err == nil {
		k.done = nil
	}
	return err
}
