package destination

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/service"
)

// Sink is the part of a feed.Sink that does not depend on where the changes go. It reports the
// partition's lag and failures, and records its gaps. A kind embeds it, and adds Deliver.
type Sink struct {
	Source  feed.Source
	manager *Manager
	// oldestMillis is the time of the current batch's first change.
	oldestMillis int64
}

// Prepare implements feed.Sink, so that the lag includes the wait for memory.
func (k *Sink) Prepare(context.Context) { k.manager.attempts.wait(k, k.manager.env.Node().Now()) }

// Close ends the sink's share of the status.
func (k *Sink) Close() error {
	k.End(nil)
	return nil
}

// Begin starts an attempt to send a batch, and records the batch's gap. It returns the destination, as
// Manager.Of does.
func (k *Sink) Begin(ctx context.Context, b *feed.Batch) (*catalog.Table, catalog.Delivery, error) {
	if k.oldestMillis = b.ResolvedMillis; len(b.Records) > 0 {
		k.oldestMillis = b.Records[0].Millis
	}
	k.manager.attempts.begin(k, k.oldestMillis)
	t, d, err := k.manager.Of(ctx, k.Source)
	if t != nil {
		err = k.manager.recordJournalGap(ctx, t, d, b.Gap)
	}
	return t, d, err
}

// End notes the result of the attempt.
func (k *Sink) End(err error) { k.manager.attempts.end(k, err) }

// Trace calls send in a span for the current batch.
func (k *Sink) Trace(ctx context.Context, table, destination string, b *feed.Batch, send func(context.Context) error) error {
	m := k.manager
	ctx, work := m.env.Tracer.BeginWork(ctx)
	err := send(ctx)
	if work != nil {
		work.End("deliver."+m.kind.Consumer, err, service.Delivery{
			Table: table, Destination: destination, Group: k.Source.Partition.Group, Records: len(b.Records),
			Lag: time.Duration(m.nowMillis()-k.oldestMillis) * time.Millisecond,
		}.Attributes()...)
	}
	return err
}
