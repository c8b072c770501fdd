package kinesis

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/pipeline"
)

// sink sends one partition's changes to a destination.
type sink struct {
	service *Service
	source  feed.Source
	// done has the sequence numbers that need not be sent again when the batch that starts at
	// after is retried. Without it, a throttled stream might never get to the end of a batch.
	after feed.Position
	done  map[uint64]bool
}

func (s *Service) openSink(_ context.Context, src feed.Source) (feed.Sink, error) {
	return &sink{service: s, source: src}, nil
}

// Deliver implements feed.Sink. A batch without records does not depend on Kinesis.
func (k *sink) Deliver(ctx context.Context, b *feed.Batch) (_ []byte, err error) {
	if len(b.Records) == 0 && b.Gap == nil {
		return nil, nil
	}
	s, t := k.service, k.source.Table
	d, live, err := s.destinationOf(ctx, k.source)
	if err != nil || !live {
		return nil, err
	}
	if g := b.Gap; g != nil {
		gap := catalog.KinesisGap{FromMillis: g.AfterMillis, UntilMillis: g.UntilMillis, Reason: "the journal has a gap: " + g.Reason.String()}
		if err := s.recordGap(ctx, t, d, gap); err != nil {
			return nil, fmt.Errorf("record a gap: %w", err)
		}
	}
	if len(b.Records) == 0 {
		return nil, nil
	}
	s.stats.begin(k, b.Records[0].Millis)
	defer func() { s.stats.end(k, err != nil) }()
	ctx, work := s.env.Tracer.BeginWork(ctx)
	err = k.send(ctx, d, b)
	if work != nil {
		work.End("deliver.kinesis", err, pipeline.Delivery{
			Table: t.Name, Destination: streamName(d.StreamARN), Group: k.source.Partition.Group, Records: len(b.Records),
			Lag: time.Duration(s.nowMillis()-b.Records[0].Millis) * time.Millisecond,
		}.Attributes()...)
	}
	if err != nil {
		return nil, fmt.Errorf("send the changes of table %s to %s: %w", t.Name, d.StreamARN, err)
	}
	return nil, nil
}

func (k *sink) send(ctx context.Context, d catalog.KinesisDestination, b *feed.Batch) error {
	s, t, stream := k.service, k.source.Table, streamName(d.StreamARN)
	if err := s.config.permit(stream); err != nil {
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
		encoder: encoder{region: s.env.Region, table: &t.Table, group: k.source.Partition.Group, precision: d.Precision},
		skip: func(ctx context.Context, r *feed.Record) error {
			return s.recordGap(ctx, t, d, catalog.KinesisGap{FromMillis: r.Millis, UntilMillis: r.Millis, Reason: gapTooLarge})
		},
	}
	if err = p.send(ctx, b.Records); err == nil {
		k.done = nil
	}
	return err
}
