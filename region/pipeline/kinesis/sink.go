package kinesis

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/internal/destination"
	"github.com/roundtabledb/roundtable/region/internal/service"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// sink sends one partition's changes to a destination.
type sink struct {
	service *Service
	source  feed.Source
	// done has the sequence numbers that need not be sent again when the batch that starts at
	// after is retried. Without it, a throttled stream might never get to the end of a batch.
	after journal.Position
	done  map[uint64]bool
}

func (s *Service) openSink(_ context.Context, src feed.Source) (feed.Sink, error) {
	return &sink{service: s, source: src}, nil
}

// Prepare implements feed.Sink, so that the lag includes the wait for memory.
func (k *sink) Prepare(context.Context) {
	k.service.attempts.Wait(&k.source, k.service.env.Node().Now())
}

// Close ends the sink's share of the status.
func (k *sink) Close() error {
	k.service.attempts.End(&k.source, nil)
	return nil
}

// Deliver implements feed.Sink. A batch without records does not depend on Kinesis.
func (k *sink) Deliver(ctx context.Context, b *feed.Batch) (_ []byte, err error) {
	s, t := k.service, k.source.Table
	defer func() { s.attempts.End(&k.source, err) }()
	if len(b.Records) == 0 && b.Gap == nil {
		return nil, nil
	}
	oldest := b.ResolvedMillis
	if len(b.Records) > 0 {
		oldest = b.Records[0].Millis
	}
	s.attempts.Begin(&k.source, oldest)
	now, delivery, err := s.manager.Of(ctx, k.source)
	if now == nil {
		return nil, err
	}
	if err := s.manager.RecordJournalGap(ctx, now, delivery, b.Gap); err != nil || len(b.Records) == 0 {
		return nil, err
	}
	d, _ := now.LiveKinesis()
	ctx, work := s.env.Tracer.BeginWork(ctx)
	err = k.send(ctx, now, delivery, b)
	if work != nil {
		work.End("deliver.kinesis", err, service.Delivery{
			Table: t.Name, Destination: streamName(d.StreamARN), Group: k.source.Partition.Group, Records: len(b.Records),
			Lag: time.Duration(s.nowMillis()-oldest) * time.Millisecond,
		}.Attributes()...)
	}
	if err != nil {
		return nil, fmt.Errorf("send the changes of table %s to %s: %w", t.Name, d.StreamARN, err)
	}
	return nil, nil
}

func (k *sink) send(ctx context.Context, t *catalog.Table, delivery catalog.Delivery, b *feed.Batch) error {
	d, _ := t.LiveKinesis()
	s, stream := k.service, streamName(d.StreamARN)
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
		encoder: encoder{Region: s.env.Region, Table: &t.Table, Group: k.source.Partition.Group, Precision: d.Precision},
		skip: func(ctx context.Context, r *journal.Record) error {
			return s.manager.RecordGap(ctx, t, delivery, catalog.KinesisGap{FromMillis: r.Millis, UntilMillis: r.Millis, Reason: destination.GapTooLarge})
		},
	}
	if err = p.send(ctx, b.Records); err == nil {
		k.done = nil
	}
	return err
}
