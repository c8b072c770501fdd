package streams

import (
	"cmp"
	"context"
	"errors"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams/shard"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// After a disk rollback or a forced recovery, a reader may have saved the position of a record that the
// shard has lost, and whose event number now belongs to another. Times tell the two apart: such a reader
// continues with the first record that is newer than the one that it has read.

// retained is the events of a shard that can be read, from first to before end.
type retained struct {
	streams    *Streams
	partition  *catalog.Partition
	span       layout.Stream
	first, end uint64
}

func (s *Streams) retained(ctx context.Context, x named, p *catalog.Partition) (retained, error) {
	span, events, err := s.span(ctx, x, p)
	r := retained{streams: s, partition: p, span: span, first: max(span.First, events.First), end: events.Next}
	if span.End != 0 {
		r.first, r.end = min(r.first, span.End), span.End // a purge may have gone on into a later stream
	}
	return r, err
}

// peek reads one event without its key and images. If that was trimmed, it is the oldest that is left.
func (s *Streams) peek(ctx context.Context, p *catalog.Partition, event uint64) (journal.Events, error) {
	return budget.Read(ctx, budget.AccountOf(ctx), func() (journal.Events, int, error) {
		found, err := s.events(ctx, p, dispatch.EventsRequest{From: event, Limit: 1, MaxBytes: 1})
		if len(found.Events) > 0 {
			e := found.Events[0]
			found.Events = []journal.Event{{Seq: e.Seq, Millis: e.Millis, SequenceMillis: e.SequenceMillis}}
		}
		return found, 0, err
	})
}

// event is peek that returns nil unless the partition has that very event.
func (s *Streams) event(ctx context.Context, p *catalog.Partition, event uint64) (*journal.Event, error) {
	found, err := s.peek(ctx, p, event)
	if err != nil || len(found.Events) == 0 || found.Events[0].Seq != event {
		return nil, err
	}
	return &found.Events[0], nil
}

// search returns the first of the events from, from+step and so on that matches, or else a number that is
// at least end. The events that follow a match must match too.
func (r retained) search(ctx context.Context, from, step uint64, match func(*journal.Event) bool) (uint64, error) {
	for count := (max(r.end, from) - from + step - 1) / step; count > 0; {
		half := count / 2
		found, err := r.streams.peek(ctx, r.partition, from+half*step)
		switch {
		case err != nil:
			return 0, err
		case len(found.Events) == 0 || match(&found.Events[0]):
			count = half
		default:
			from, count = from+(half+1)*step, count-half-1
		}
	}
	return from, nil
}

// since returns the first event that did not happen before a time.
func (r retained) since(ctx context.Context, millis int64) (uint64, error) {
	return r.search(ctx, r.first, 1, func(e *journal.Event) bool { return e.Millis >= millis })
}

// startOf returns the event number in a shard's StartingSequenceNumber. It precedes the first record,
// so that reading after it skips nothing, whenever that record arrives. Events are numbered from 1.
func startOf(span layout.Stream) uint64 { return max(span.First, 1) - 1 }

// endingNumber returns the EndingSequenceNumber of a closed shard that begins at the event number start.
// Once the last record is trimmed, its time is unknown.
func (s *Streams) endingNumber(ctx context.Context, p *catalog.Partition, span layout.Stream, start uint64) (string, error) {
	if span.End > span.First {
		if e, err := s.event(ctx, p, span.End-1); e != nil {
			return shard.PositionOf(e).In(p), nil
		} else if err != nil && !errors.Is(err, errNoShard) {
			return "", err
		}
	}
	return shard.SequenceNumber(p, max(start, span.End-1)), nil
}

func beyondLatest() error {
	return awsjson.Validationf("Invalid SequenceNumber: it is beyond the latest record of the shard")
}

// seek returns the event to read first, at or after a sequence number.
func (r retained) seek(ctx context.Context, number string, after bool) (next uint64, err error) {
	position, ok := shard.ParsePosition(r.partition, number)
	if !ok {
		return 0, awsjson.Validationf("Invalid SequenceNumber: %s", number)
	}
	if event, ok := position.Event(); ok {
		next, err = r.seekEvent(ctx, event, after)
	} else {
		next, err = r.seekTime(ctx, position, after)
	}
	if err == nil && next < r.first {
		err = trimmed()
	}
	return next, err
}

// seekEvent is seek for a sequence number without a time: the bound of a shard, or a record from before
// command.VersionSequenceTimes.
func (r retained) seekEvent(ctx context.Context, event uint64, after bool) (uint64, error) {
	switch {
	case event == startOf(r.span):
		return r.span.First, nil
	case event == r.span.First && event == r.end:
		// Earlier releases list this as the start of an empty shard, and as its end.
		return event, nil
	case event > r.end || after && event == r.end:
		return 0, beyondLatest()
	case event >= r.first && event < r.end:
		hasTime := func(e *journal.Event) bool { return e.SequenceMillis != 0 }
		if e, err := r.streams.event(ctx, r.partition, event); err != nil {
			return 0, err
		} else if e != nil && hasTime(e) { // so it is not the record that was read
			return r.firstAfterLost(ctx, hasTime)
		}
	}
	if after {
		return event + 1, nil
	}
	return event, nil
}

// seekTime is seek for a sequence number with a time.
func (r retained) seekTime(ctx context.Context, position shard.Position, after bool) (uint64, error) {
	// The position has the event's number modulo shard.Cycle, which usually leaves one candidate.
	candidate := r.first + (position.Low+shard.Cycle-r.first%shard.Cycle)%shard.Cycle
	var exact uint64
	_, err := r.search(ctx, candidate, shard.Cycle, func(e *journal.Event) bool {
		order := shard.PositionOf(e).Compare(position)
		if order == 0 {
			exact = e.Seq
		}
		return order >= 0
	})
	switch {
	case err != nil:
		return 0, err
	case exact != 0 && after:
		return exact + 1, nil
	case exact != 0:
		return exact, nil
	}
	// The rollback may have gone back to a cluster version whose sequence numbers have no time.
	next, err := r.firstAfterLost(ctx, func(e *journal.Event) bool {
		return shard.PositionAt(cmp.Or(e.SequenceMillis, e.Millis), e.Seq).Compare(position) > 0
	})
	switch {
	case err != nil:
		return 0, err
	case next < r.first && after && next%shard.Cycle == position.Low:
		return r.first, nil // it is the newest record that was trimmed
	case next == r.end:
		return next, r.checkPast(ctx, position)
	}
	return next, nil
}

// firstAfterLost returns the first event that is newer than a record that the shard does not have. It
// returns the one before r.first if that event may have been trimmed.
func (r retained) firstAfterLost(ctx context.Context, newer func(*journal.Event) bool) (uint64, error) {
	next, err := r.search(ctx, r.first, 1, newer)
	if err == nil && next == r.first && r.first > r.span.First {
		next--
	}
	return next, err
}

// checkPast refuses a position that the shard's next records might not follow.
func (r retained) checkPast(ctx context.Context, position shard.Position) error {
	now := r.streams.Now().UnixMilli()
	if r.end > r.first {
		newest, err := r.streams.event(ctx, r.partition, r.end-1)
		if err != nil {
			return err
		}
		if newest != nil && newest.SequenceMillis != 0 {
			now += newest.SequenceMillis - newest.Millis
		}
	}
	if shard.PositionAt(now, r.end).Compare(position) <= 0 {
		return beyondLatest()
	}
	return nil
}

// readThrough returns the iterator's Through for a position, or 0 at the start of the shard.
func (r retained) readThrough(ctx context.Context, next uint64) (int64, error) {
	if next <= r.span.First {
		return 0, nil
	}
	previous, err := r.streams.event(ctx, r.partition, next-1)
	if previous == nil {
		return r.streams.Now().UnixMilli(), err
	}
	return previous.Millis, nil
}

// resume returns the event with which an iterator continues. That is its Next, unless the shard has lost
// the record before that.
func (s *Streams) resume(ctx context.Context, x named, p *catalog.Partition, it iterator) (uint64, error) {
	if it.Through == 0 || it.Next == 0 {
		return it.Next, nil
	}
	found, err := s.peek(ctx, p, it.Next-1)
	if err != nil {
		return 0, err
	}
	replaced := len(found.Events) > 0 && found.Events[0].Seq == it.Next-1 && found.Events[0].Millis > it.Through
	if it.Next <= found.Next && !replaced {
		return it.Next, nil
	}
	r, err := s.retained(ctx, x, p)
	if err != nil {
		return 0, err
	}
	return r.since(ctx, it.Through+1)
}
