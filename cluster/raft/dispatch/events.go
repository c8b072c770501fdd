package dispatch

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// EventsRequest asks for stream records of a partition.
type EventsRequest struct {
	// From is the number of the first record to return.
	From uint64
	// Limit bounds the number of records, and MaxBytes their approximate size. With a Limit of 0, the response only
	// lists the partition's streams.
	Limit, MaxBytes int
	// Wait is how long to wait for a record if there is none yet, provided that the stream with the ID Tail is
	// open. The response may still come earlier.
	Wait time.Duration
	Tail uint64
}

// Events reads events of a group that were acknowledged before the call.
func (d *Dispatcher) Events(ctx context.Context, t Target, req EventsRequest) (journal.Events, error) {
	events := func(m *machine.Partition) (journal.Events, error) { return d.await(ctx, m, &req) }
	c := &call{target: t, method: transport.Events, body: appendEventsRequest(nil, req)}
	return read(ctx, d, c, true, events, decodeEvents)
}

// await reads a partition's stream records, and waits for the first one if the request asks for that.
func (d *Dispatcher) await(ctx context.Context, m *machine.Partition, req *EventsRequest) (journal.Events, error) {
	timer := time.NewTimer(req.Wait)
	defer timer.Stop()
	open := func(s layout.Stream) bool { return s.ID == req.Tail && s.End == 0 }
	for {
		changed := m.Changed()
		found, err := d.localEvents(ctx, m, req)
		if err != nil || req.Wait <= 0 || len(found.Events) > 0 || !slices.ContainsFunc(found.Streams, open) {
			return found, err
		}
		select {
		case <-changed:
		case <-timer.C:
			return d.confirmIdle(ctx, m, req)
		case <-ctx.Done():
			return d.confirmIdle(ctx, m, req)
		}
	}
}

// confirmIdle returns no events only if no acknowledged transaction can still add one. Readers take
// an empty page to mean that they have seen every acknowledged write.
func (d *Dispatcher) confirmIdle(ctx context.Context, m *machine.Partition, req *EventsRequest) (journal.Events, error) {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	locked := AwaitLocks(ctx, m)
	if errors.Is(locked, context.DeadlineExceeded) {
		locked = storage.Errorf(storage.Unavailable, "the shard is waiting for an unfinished transaction")
	}
	found, err := d.localEvents(ctx, m, req)
	if err == nil && len(found.Events) == 0 {
		err = locked
	}
	return found, err
}

const lockPoll = 10 * time.Millisecond

// AwaitLocks waits for the transactions that hold locks now. A transaction is acknowledged before
// its items in other partitions than the primary's are written.
func AwaitLocks(ctx context.Context, p *machine.Partition) error {
	var earlier map[command.TxnID]bool
	return loop.Poll(ctx, lockPoll, func() (bool, error) {
		if !p.Locked() {
			return true, nil
		}
		locks, _, err := p.Abandoned(math.MaxInt64)
		left := map[command.TxnID]bool{}
		for _, l := range locks {
			if earlier == nil || earlier[l.ID] {
				left[l.ID] = true
			}
		}
		earlier = left
		return len(left) == 0, err
	})
}

// maxWait bounds the wait that another node may request.
const maxWait = time.Second

// serveEvents answers an Events.
func (d *Dispatcher) serveEvents(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	flags := r.Byte()
	req := EventsRequest{From: r.Uvarint(), Limit: int(r.Uvarint()), MaxBytes: int(r.Uvarint())}
	if len(r.Rest) > 0 {
		req.Wait, req.Tail = min(time.Duration(r.Uvarint())*time.Millisecond, maxWait), r.Uvarint()
	}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	d.admit(ctx, from, id, flags, reply, func(m *machine.Partition) {
		events := func(ctx context.Context) (journal.Events, error) { return d.await(ctx, m, &req) }
		respondWith(ctx, &d.responder, from, flags, reply, events, EventBytes, appendEvents)
	})
}

func appendEventsRequest(dst []byte, q EventsRequest) []byte {
	dst = codec.AppendUvarints(append(dst, flagConsistent), q.From, uint64(q.Limit), uint64(q.MaxBytes))
	if q.Wait > 0 {
		dst = codec.AppendUvarints(dst, uint64(q.Wait.Milliseconds()), q.Tail)
	}
	return dst
}

func appendEvents(dst []byte, e journal.Events) []byte {
	dst = codec.AppendUvarints(dst, e.First, e.Next, uint64(len(e.Streams)))
	for _, s := range e.Streams {
		dst = codec.AppendUvarints(dst, s.ID, uint64(s.View), s.First, s.End, uint64(s.ClosedMillis))
	}
	dst = codec.AppendUvarints(dst, uint64(len(e.Events)))
	for i := range e.Events {
		v := &e.Events[i]
		dst = append(dst, byte(v.Kind), v.Flags())
		dst = v.AppendTimes(codec.AppendUvarints(dst, v.Seq))
		dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, v.Key), v.Old), v.New)
	}
	if e.Horizon > 0 || len(e.Cursors) > 0 {
		dst = codec.AppendUvarints(e.Cursors.Append(dst), e.Horizon, uint64(e.Bytes))
	}
	return dst
}

func decodeEvents(b []byte) (journal.Events, error) {
	r := codec.Reader{Rest: b}
	e := journal.Events{First: r.Uvarint(), Next: r.Uvarint()}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		e.Streams = append(e.Streams, layout.Stream{
			ID: r.Uvarint(), View: command.StreamView(r.Uvarint()), First: r.Uvarint(), End: r.Uvarint(), ClosedMillis: int64(r.Uvarint()),
		})
	}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		v := journal.Event{Kind: journal.EventKind(r.Byte())}
		flags := r.Byte()
		v.SetFlags(flags)
		v.Seq = r.Uvarint()
		v.ReadTimes(&r, flags)
		v.Key, v.Old, v.New = r.BytesOrNil(), r.BytesOrNil(), r.BytesOrNil()
		e.Events = append(e.Events, v)
	}
	if len(r.Rest) > 0 {
		e.Cursors, e.Horizon, e.Bytes = command.ReadStreamCursors(&r), r.Uvarint(), int64(r.Uvarint())
	}
	return e, r.Err(message)
}
