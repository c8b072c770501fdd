package sender

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// record is the state of a sender's consumer. Without a history and a guard, it is stored as just
// the position. Otherwise it is
//
//	format      u8       2
//	history              as package checkpoint writes it
//	checkpoint  uvarint n; n bytes
//	selfJoined  version
//	echoUntil   uvarint
//	ahead       uvarint sequence number; uvarint n; n bytes of position, or none
//	position    the remaining bytes
type record struct {
	// history has the marks that this partition has committed for the remote region's checkpoints.
	history  checkpoint.History
	guard    guard
	position position
	// ahead is what has been acknowledged since the checkpoint, or zero. A sender resumes there, and goes
	// back to position unless its next checkpoint is intact.
	ahead position
}

const recordFormat = 2

func (r record) encode() []byte {
	p := r.position
	if len(r.history.Epochs) == 0 && r.guard == (guard{}) {
		return p.encode()
	}
	b := codec.AppendBytes(r.history.Append([]byte{recordFormat}), r.guard.checkpoint)
	b = codec.AppendUvarints(r.guard.selfJoined.Append(b), r.guard.echoUntil)
	var ahead []byte
	if r.ahead != (position{}) && len(b)+len(p.encode())+len(r.ahead.encode())+2*binary.MaxVarintLen64 <= command.MaxConsumerState {
		ahead = r.ahead.encode()
	}
	b = codec.AppendBytes(codec.AppendUvarints(b, r.ahead.seq), ahead)
	// Beside thousands of partitions, a long key may not fit. A scan that resumes at a prefix skips nothing.
	if excess := len(b) + len(p.encode()) - command.MaxConsumerState; excess > 0 {
		p.after = p.after[:max(0, len(p.after)-excess)]
	}
	return append(b, p.encode()...)
}

func decodeRecord(seq uint64, b []byte) (r record, err error) {
	if len(b) > 0 && b[0] == recordFormat {
		in := codec.Reader{Rest: b[1:]}
		r.history = checkpoint.ReadHistory(&in)
		r.guard = guard{checkpoint: checkpoint.Checkpoint(in.Bytes()), selfJoined: hlc.Read(&in), echoUntil: in.Uvarint()}
		r.ahead, _ = decodePosition(in.Uvarint(), in.Bytes()) // zero if there is none
		if err := in.Err("sender: cursor"); err != nil {
			return record{}, err
		}
		b = in.Rest
	}
	r.position, err = decodePosition(seq, b)
	return r, err
}

// recordWriter serializes the two writers of the record: the sender's goroutine and Mark.
type recordWriter struct {
	// lock guards the other fields while it is full. A sender that has ended keeps it.
	lock  chan struct{}
	epoch uint32
	// history is the one that was last proposed, if any. A failed proposal may still be applied, so
	// the next one must not start from the stored history.
	history *checkpoint.History
	// committed says that the last proposal succeeded. No earlier one can then replace its history.
	committed bool
}

func newRecordWriter() recordWriter {
	return recordWriter{lock: make(chan struct{}, 1), epoch: rand.Uint32()}
}

var errNotRunning = errors.New("sender: replication is starting or stopping")

// lockRecord returns the current record. Unless it fails, the caller must unlockRecord.
func (s *Sender) lockRecord(ctx context.Context) (record, error) {
	select {
	case s.writer.lock <- struct{}{}:
	case <-s.done:
		return record{}, errNotRunning
	case <-ctx.Done():
		return record{}, ctx.Err()
	}
	consumer, _, err := s.consumer()
	if err != nil {
		s.unlockRecord()
		return record{}, err
	}
	r, _ := decodeRecord(consumer.Seq, consumer.State) // load reports and replaces a malformed one
	if s.writer.history != nil {
		r.history = *s.writer.history
	}
	return r, nil
}

func (s *Sender) unlockRecord() { <-s.writer.lock }

func (s *Sender) writeLocked(ctx context.Context, r record) error {
	err := s.propose(ctx, command.ConsumerChange{Name: s.name, Op: command.Advance, Seq: r.position.seq, State: r.encode()})
	s.writer.history, s.writer.committed = &r.history, err == nil
	return err
}

// store makes a position durable, together with the current guard.
func (s *Sender) store(ctx context.Context, p position) error {
	r, err := s.lockRecord(ctx)
	if err != nil {
		return fmt.Errorf("sender: store cursor: %w", err)
	}
	defer s.unlockRecord()
	r.guard, r.position, r.ahead = s.guard, p, position{}
	if s.guarded() && s.acked != p {
		r.ahead = s.acked
		r.ahead.held = "" // see uncoveredSamples
	}
	if p.phase == Sweep && p.held != "" && (p.after == "" || !s.checkAt.IsZero()) {
		r.position.phase = Feed // only a Feed is stored with its samples, and resume starts the sweep again
	}
	if err := s.writeLocked(ctx, r); err != nil {
		return fmt.Errorf("sender: store cursor: %w", err)
	}
	s.durable, s.aheadAt = p, time.Time{}
	s.scheduleFlush()
	return nil
}

// Mark returns the partition's history, whose last mark follows all changes so far. It commits a
// new mark if there is none. The caller must have confirmed the leader.
func (s *Sender) Mark(ctx context.Context) (checkpoint.History, error) {
	r, err := s.lockRecord(ctx)
	if err != nil {
		return checkpoint.History{}, err
	}
	defer s.unlockRecord()
	if r.position.joined != s.membership.joined(s.options.Remote) {
		return checkpoint.History{}, errNotRunning // the record of an earlier member may yet be deleted
	}
	if head := s.options.Partition.Head(); !r.history.Covers(head) {
		r.history = r.history.Add(s.writer.epoch, head)
	} else if s.writer.committed {
		return r.history, nil
	}
	return r.history, s.writeLocked(ctx, r)
}

func (s *Sender) flushInterval() time.Duration {
	return flushEvery * time.Duration(1+len(s.guard.checkpoint)/checkpointBytesPerFlush)
}

// nextFlush returns when to flush, or zero. A guarded cursor is normally stored by a checkpoint before then.
func (s *Sender) nextFlush(now time.Time) time.Time {
	switch {
	case s.acked == s.durable:
		return time.Time{}
	case s.guarded():
		return s.aheadAt
	case s.flushDue(now):
		return now
	}
	return s.flushAt
}

func (s *Sender) scheduleFlush() {
	switch {
	case s.acked == s.durable:
		s.flushAt = time.Time{}
	case s.flushAt.IsZero():
		s.flushAt = time.Now().Add(s.flushInterval())
	}
}

func (s *Sender) flushDue(now time.Time) bool {
	// Tombstone GC relies on the cursor having passed the start of a round. The next leader must
	// not resume before it, with states marked live that have been deleted and collected since.
	if round := s.options.Partition.Meta().GCRounds.Seq; s.durable.seq < round && round <= s.acked.seq {
		return true
	}
	return !s.flushAt.IsZero() && !now.Before(s.flushAt) || s.acked.seq-s.durable.seq >= flushChanges
}

// flush stores how far the other region has everything.
func (s *Sender) flush(ctx context.Context) error {
	if s.acked == s.durable {
		return nil
	}
	if s.guarded() {
		return s.store(ctx, s.durable)
	}
	return s.store(ctx, s.acked)
}

func (s *Sender) propose(ctx context.Context, c command.ConsumerChange) error {
	result, err := s.options.Partition.Propose(ctx, &command.Command{Kind: command.Consumer, Consumer: c})
	if err != nil {
		return err
	}
	if result.Err != nil {
		return result.Err
	}
	return nil
}
