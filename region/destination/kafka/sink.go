package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// idleTimeout is how long a sink keeps a session that it does not use.
const idleTimeout = 2 * time.Minute

// existingHeader marks the record of an item that was read from the table.
var existingHeader = []kgo.RecordHeader{{Key: "roundtable-existing-item", Value: []byte("true")}}

// state is what a sink commits with its cursor:
//
//	format u8 | loading u8 | owner u64 | next
type state struct {
	// owner is the token of the session that may send.
	owner uint64
	// loading says that the existing items from the key next on are yet to be sent.
	loading bool
	next    []byte
}

const stateFormat, stateHeaderBytes = 1, 10

// encode may shorten next, which only repeats items.
func (s state) encode() []byte {
	data := []byte{stateFormat, 0}
	if s.loading {
		data[1] = 1
	}
	return append(binary.BigEndian.AppendUint64(data, s.owner), shorten(s.next)...)
}

func shorten(key []byte) []byte { return key[:min(len(key), feed.MaxStateBytes-stateHeaderBytes)] }

func decodeState(data []byte) (state, error) {
	if len(data) < stateHeaderBytes || data[0] != stateFormat {
		return state{}, errors.New("the state of the Kafka sink has an unknown format")
	}
	return state{owner: binary.BigEndian.Uint64(data[2:]), loading: data[1] == 1, next: data[stateHeaderBytes:]}, nil
}

// sink sends one partition's changes to a destination. docs/design/kafka.md explains why no old record
// can be the last of its key.
type sink struct {
	*destination.Sink
	service *Service
	session *session
	// opened says that the current batch has tried to open a session, and openErr why that failed.
	opened  bool
	openErr error
	used    time.Time
	loader  loader
	// oversized has stopped the batch that follows stoppedAfter. Retries fill no topic with aborted records meanwhile.
	oversized    *oversizedError
	stoppedAfter journal.Position
}

func (s *Service) newSink(shared *destination.Sink) feed.Sink {
	return &sink{Sink: shared, service: s, loader: loader{service: s, source: &shared.Source}}
}

// Close ends the session, and the sink's share of the status.
func (k *sink) Close() error {
	k.disconnect()
	return k.Sink.Close()
}

// disconnect ends the session. The next one aborts its transaction, if it has one.
func (k *sink) disconnect() {
	if k.loader.discard(); k.session != nil {
		k.session.close()
		k.session = nil
	}
}

// connect tries once for each batch to open a session, unless there is one.
func (k *sink) connect(ctx context.Context, d catalog.KafkaDestination) error {
	if k.session == nil && !k.opened {
		k.opened = true
		k.session, k.openErr = k.service.openSession(ctx, d, fmt.Sprint(uint64(k.Source.Partition.Group)))
	}
	return k.openErr
}

// Prepare implements feed.Sink, so that a broker that does not respond ties up no memory.
func (k *sink) Prepare(ctx context.Context) {
	k.Sink.Prepare(ctx)
	k.opened, k.openErr = false, nil
	if t, delivery, _ := k.service.manager.Of(ctx, k.Source); t != nil {
		_ = k.connect(ctx, byID(t, delivery.ID)) // Deliver meets both errors again
	}
}

// Deliver implements feed.Sink. Once the existing items are sent, a batch without records does not
// depend on Kafka.
func (k *sink) Deliver(ctx context.Context, b *feed.Batch) (_ []byte, err error) {
	defer func() {
		if k.opened, k.openErr = false, nil; !b.Repeat { // a claim does not show that records can be sent
			k.End(err)
		}
	}()
	t, delivery, err := k.Begin(ctx, b)
	if t == nil {
		k.disconnect()
		return b.State, err
	}
	if err != nil {
		return nil, err
	}
	st, err := decodeState(b.State)
	if err != nil {
		return nil, err
	}
	if len(b.Records) == 0 && !st.loading {
		if time.Since(k.used) >= idleTimeout {
			k.disconnect()
			return b.State, nil
		}
		b.NextWithin = idleTimeout
		return b.State, nil
	}
	d := byID(t, delivery.ID)
	err = k.Trace(ctx, t.Name, d.Name, b, func(ctx context.Context) (err error) {
		st, err = k.advance(ctx, t, d, b, st)
		return err
	})
	if err != nil {
		k.disconnect()
		return nil, fmt.Errorf("send the changes of table %s to Kafka destination %s: %w", t.Name, d.Name, err)
	}
	k.used = time.Now()
	return st.encode(), nil
}

// advance claims the partition for the sink's session, or else sends the batch.
func (k *sink) advance(ctx context.Context, t *catalog.Table, d catalog.KafkaDestination, b *feed.Batch, st state) (_ state, err error) {
	s := k.service
	if !t.CuttingOver() && !s.serves(t, &k.Source) {
		return st, errors.New("the table is served by other partitions")
	}
	if k.session != nil && st.owner != k.session.token && !k.opened {
		k.disconnect() // only a session that is newer than the state has fenced its owner
	}
	if err := k.connect(ctx, d); err != nil {
		return st, err
	}
	if r := k.oversized; r != nil && b.After == k.stoppedAfter && b.Gap == nil && !k.session.fits(r.size) && !r.skipped(d) {
		return st, *r
	}
	if k.oversized = nil; st.owner != k.session.token {
		// A fenced session may have sent more than this batch, and must not commit its cursor any more.
		k.loader.discard()
		st.owner, b.Repeat = k.session.token, true
		return st, nil
	}
	b.NextWithin = idleTimeout
	var items []journal.Record
	if st.loading {
		if items, err = k.loader.take(ctx, b, &st); err != nil {
			return st, fmt.Errorf("read the existing items: %w", err)
		}
	}
	if err := k.send(ctx, t, d, b.Records, items); err != nil {
		if r, ok := errors.AsType[oversizedError](err); ok {
			k.oversized, k.stoppedAfter = &r, b.After
		}
		return st, err
	}
	if st.loading || k.loader.page != nil {
		k.loader.settle(b)
	}
	return st, nil
}

// send stops at a record that is too large, unless the operator has skipped it.
func (k *sink) send(ctx context.Context, t *catalog.Table, d catalog.KafkaDestination, changes, items []journal.Record) error {
	if len(changes)+len(items) == 0 {
		return nil
	}
	s, skipped := k.service, 0
	encoder := destination.Encoder{Region: s.env.Region, Table: &t.Table, Group: k.Source.Partition.Group}
	count, err := k.session.send(ctx, func(yield func(*kgo.Record, error) bool) {
		for _, r := range slices.Concat(changes, items) {
			record, err := k.encode(encoder, &r)
			if err == nil && !k.session.fits(sizeOf(record)) {
				if skipped++; skipped == 1 {
					err = k.session.confirmLimit(ctx)
				}
				if err == nil {
					err = k.leaveOut(ctx, d, oversizedError{eventID: encoder.EventID(&r).String(), millis: r.Millis, existing: r.Seq == 0, size: sizeOf(record)})
				}
				if err == nil {
					continue
				}
			}
			if !yield(record, err) {
				return
			}
		}
	})
	if err == nil {
		s.sent.Add(int64(count))
		s.skipped.Add(int64(skipped))
		s.existing.Add(int64(len(items)))
	}
	return err
}

// leaveOut records a gap for an oversized record, or returns it as the error if it must not be skipped.
func (k *sink) leaveOut(ctx context.Context, d catalog.KafkaDestination, r oversizedError) error {
	if !r.skipped(d) {
		return r
	}
	t, delivery, err := k.service.manager.Of(ctx, k.Source)
	if t == nil {
		return err
	}
	now := k.service.env.Node().Now().UnixMilli() // so that an old record is listed as a problem too
	return k.service.manager.RecordGap(ctx, t, delivery, catalog.KinesisGap{FromMillis: r.millis, UntilMillis: now, Reason: destination.GapTooLarge})
}

// encode keys a record by the DynamoDB JSON of the item's key. That is canonical, because it is
// decoded from the stored key.
func (k *sink) encode(encoder destination.Encoder, r *journal.Record) (*kgo.Record, error) {
	began := time.Now()
	keys, data, err := encoder.Encode(r)
	if err != nil {
		return nil, fmt.Errorf("encode record %d: %w", r.Seq, err)
	}
	record := &kgo.Record{Key: awsjson.AppendItem(nil, keys), Value: data}
	if r.Seq == 0 {
		record.Headers = existingHeader
		k.loader.work += time.Since(began)
	}
	return record, nil
}
