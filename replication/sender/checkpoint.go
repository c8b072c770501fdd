package sender

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// The stored cursor passes a change only together with a later checkpoint of the remote replica. So
// whatever that replica loses is either before the checkpoint, which then fails, or after the cursor,
// and is sent again. docs/design/replica-lifecycle.md has the whole argument.

const (
	checkpointTimeout = 30 * time.Second
	// idleCheckpointEvery finds a rollback of nodes to which this one has no connection.
	idleCheckpointEvery = time.Minute
	// checkpointBytesPerFlush is the size of checkpoint that delays the cursor by another flushEvery.
	checkpointBytesPerFlush = 4 << 10
	minCheckpointBackoff    = 50 * time.Millisecond
	maxCheckpointBackoff    = 2 * time.Second
	// maxCheckpointBytes leaves room for the rest of the record. It is enough for 4,000 partitions.
	maxCheckpointBytes = command.MaxConsumerState * 3 / 4
)

// guard is stored with the cursor, and protects it against a rollback of the remote replica.
type guard struct {
	checkpoint checkpoint.Checkpoint
	// selfJoined is this region's membership. The remote replica deletes its marks when that ends.
	selfJoined hlc.Version
	// echoUntil is the last change that is sent even if the remote region made it.
	echoUntil uint64
}

// checkpointer schedules a sender's requests for checkpoints.
type checkpointer struct {
	enabled bool
	request *checkpointRequest
	// unconfirmed says that no request has succeeded since the last new connection.
	unconfirmed bool
	// dueAt is when to ask even if the cursor has not moved. After a failure, nothing is asked earlier.
	dueAt   time.Time
	failure string
	backoff loop.Backoff
	// oversized says that a checkpoint above maxCheckpointBytes has been logged.
	oversized bool
}

// checkpointRequest is a request in progress.
type checkpointRequest struct {
	// acked and reached are the sender's at the start of the request.
	acked   position
	reached <-chan struct{}
	cancel  context.CancelFunc
	// done is closed once the remaining fields are set.
	done   chan struct{}
	next   checkpoint.Checkpoint
	result checkpoint.Result
	err    error
}

// abandon ends the request in progress, if any.
func (c *checkpointer) abandon() {
	if c.request != nil {
		c.request.cancel()
		<-c.request.done
		c.request = nil
	}
}

func (c *checkpointer) pending() bool { return c.enabled && c.unconfirmed }

// guarded reports whether storing the cursor requires a checkpoint.
func (s *Sender) guarded() bool { return s.guard.checkpoint != "" }

// loadGuard adopts a stored guard if it is for the current members.
func (s *Sender) loadGuard(r record) {
	s.guard = guard{}
	if r.guard.selfJoined == s.membership.joined(s.options.Self) && r.position.joined == s.membership.joined(s.options.Remote) {
		s.guard = r.guard
	}
	s.checkpoints.enabled = s.options.Checkpoints
}

// nextCheckpoint returns when to request a checkpoint, or zero if something else has to happen first.
func (s *Sender) nextCheckpoint(now time.Time) time.Time {
	switch c := &s.checkpoints; {
	case !c.enabled || c.request != nil || s.options.Link.Err() != nil:
		return time.Time{}
	case s.samplesPending():
		return time.Time{} // the reply would discard them
	case c.failure != "":
		return c.dueAt
	case c.unconfirmed:
		return now
	case !s.guarded():
		return c.dueAt
	case s.flushDue(now), s.acked.phase == Feed && !s.scansStored():
		return now
	default:
		return earlier(c.dueAt, s.flushAt)
	}
}

// scansStored reports whether the stored cursor has finished the same scans as the acknowledged one.
func (s *Sender) scansStored() bool {
	return s.durable.phase == Feed && s.durable.covered == s.acked.covered
}

// requestCheckpoint starts a request if one is due. Replication continues meanwhile.
func (s *Sender) requestCheckpoint(ctx context.Context, now time.Time) {
	if at := s.nextCheckpoint(now); at.IsZero() || at.After(now) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	r := &checkpointRequest{acked: s.acked, reached: s.reached, cancel: cancel, done: make(chan struct{})}
	s.checkpoints.request = r
	l, previous := s.options.Link, s.guard.checkpoint
	go func() {
		defer cancel()
		r.next, r.result, r.err = l.Checkpoint(ctx, s.emptyShipment(), previous)
		close(r.done)
		loop.Signal(s.wake)
	}()
}

// takeCheckpoint handles the reply to the request in progress, if it has arrived.
func (s *Sender) takeCheckpoint(ctx context.Context) error {
	c := &s.checkpoints
	r := c.request
	if r == nil {
		return nil
	}
	select {
	case <-r.done:
		c.request = nil
	default:
		return nil
	}
	if r.err != nil {
		c.failure, c.dueAt = r.err.Error(), time.Now().Add(c.backoff.Next())
		return nil
	}
	c.backoff.Reset()
	c.failure, c.dueAt, c.unconfirmed = "", time.Now().Add(idleCheckpointEvery), r.reached != s.reached
	s.scanRetryAt = time.Time{}
	return s.applyCheckpoint(ctx, r)
}

func (s *Sender) applyCheckpoint(ctx context.Context, r *checkpointRequest) error {
	if len(r.next) > maxCheckpointBytes {
		if !s.checkpoints.oversized {
			s.options.Logger.Warn("sender: the remote replica has too many partitions for a checkpoint; only samples can detect its rollback")
		}
		r.next, s.checkpoints.oversized = "", true
	}
	if !s.guarded() {
		if r.result == checkpoint.Unsupported || r.next == "" {
			return nil
		}
		s.guard = guard{checkpoint: r.next, selfJoined: s.membership.joined(s.options.Self)}
		return s.store(ctx, s.durable)
	}
	switch r.result {
	case checkpoint.Intact:
		if s.guard.checkpoint = r.next; r.acked == s.durable {
			return nil // an idle partition keeps hibernating
		}
		s.flushAt = time.Time{}
		return s.store(ctx, r.acked)
	case checkpoint.Interrupted:
		if err := s.load(ctx, true); err != nil {
			return err
		}
		s.guard.checkpoint, s.guard.echoUntil = r.next, s.options.Partition.Head()
		s.publish()
		return s.store(ctx, s.acked)
	case checkpoint.RolledBack, checkpoint.Unsupported:
		s.options.Logger.Warn("sender: the remote region has lost acknowledged writes and will be backfilled again")
		return s.reportRollback(ctx)
	default:
		s.options.Logger.Warn("sender: the remote region's checkpoint is too old to verify; switching to a full scan")
		s.guard.checkpoint = r.next
		return s.restart(ctx)
	}
}

// echoes reports whether a write of the remote region is sent back to it, by a cursor at p. A version
// from the far future is not, because that region may have reset it and would defer it for good.
func (s *Sender) echoes(v hlc.Version, p position) bool {
	return s.guard.echoUntil > 0 && p.phase == Feed && p.seq <= s.guard.echoUntil &&
		v.Time.Millis() <= s.options.Now().UnixMilli()+command.FutureMillis
}
