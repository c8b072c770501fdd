package feed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// deliverTimeout bounds a call to a sink, which holds memory that others may need.
	deliverTimeout = 2 * time.Minute
	firstRetry     = 250 * time.Millisecond
	maxRetry       = 10 * time.Second
	// maxDeliveries bounds concurrent batches, because sinks have buffers of their own.
	maxDeliveries = 16
	// tickAfter is how old the resolved time must be to justify a log entry before a delivery.
	tickAfter = 500 * time.Millisecond
	// lowDiskBatchBytes triggers a delivery while disk space is low.
	lowDiskBatchBytes = 1 << 20
)

// errFinished ends a worker whose registration is gone.
var errFinished = errors.New("the registration has ended")

// worker delivers one partition to one consumer.
type worker struct {
	registration
	runner  *Runner
	kind    *kind
	failing atomic.Bool

	sink Sink
	// repeated says that the sink has asked for the last batch again.
	repeated bool
	// due is when the next batch is delivered, however small, and last when the previous one was.
	due, last time.Time
	// pending is what the sink has taken beyond the committed cursor, if anything.
	pending *delivered
	// committed is when the worker last began to commit the cursor.
	committed time.Time
}

// Run implements Worker.
func (w *worker) Run(ctx context.Context) {
	defer func() {
		if closer, ok := w.sink.(io.Closer); ok {
			_ = closer.Close() // whatever it has not committed is delivered again
		}
	}()
	for retry := (loop.Backoff{Min: firstRetry, Max: maxRetry}); ; {
		err := w.step(ctx)
		switch {
		case ctx.Err() != nil, errors.Is(err, errFinished):
			return
		case err == nil && w.repeated:
			continue
		case err == nil:
			if retry.Reset(); w.failing.Swap(false) {
				w.runner.logger(&w.registration).Info("journal delivery resumed")
			}
			continue
		case !w.failing.Swap(true):
			w.runner.logger(&w.registration).Warn("journal delivery failed, will retry", "error", err)
		}
		w.kind.failures.Add(1)
		w.due, w.committed, w.pending = time.Time{}, time.Time{}, nil // it resumes like another node would
		if !retry.Sleep(ctx) {
			return
		}
	}
}

// step waits until a batch is due, delivers it, and commits the cursor unless that can wait.
func (w *worker) step(ctx context.Context) error {
	if _, c, err := w.current(); err == nil && c.Drained {
		return w.finish(ctx)
	}
	if w.sink == nil {
		if err := w.awaitParent(ctx); err != nil {
			return err
		}
		if err := w.open(ctx); err != nil {
			return fmt.Errorf("open sink: %w", err)
		}
	}
	if err := w.awaitBatch(ctx); err != nil {
		return err
	}
	w.last = time.Now()
	w.due = w.last.Add(w.kind.Interval)
	if s, c, err := w.position(); err == nil && s.Backlog(c) < w.kind.BatchBytes {
		w.due = w.last.Add(untilPhase(uint64(w.peer.ID()), w.last, w.kind.Interval))
	}
	if w.node.Now().UnixMilli()-w.peer.Machine().Journal().Resolved > tickAfter.Milliseconds() {
		if err := w.tick(ctx); err != nil {
			return err
		}
	}
	if err := w.deliver(ctx); err != nil {
		return err
	}
	return w.commitIfDue(ctx)
}

// untilPhase returns the time until a partition's next turn, which is at most interval. Each partition has its
// own phase, because uploads that began together would otherwise stay together, and delay clients.
func untilPhase(group uint64, now time.Time, interval time.Duration) time.Duration {
	wait := interval - (time.Duration(uint64(now.UnixNano())%uint64(interval))+interval-loop.Phase(group, interval))%interval
	if wait < interval/32 { // this delivery is that turn's, and only a little early
		return interval
	}
	return wait
}

func (w *worker) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, deliverTimeout)
	defer cancel()
	sink, err := w.kind.Open(ctx, w.source)
	if err == nil {
		w.sink = sink
	}
	return err
}

func (w *worker) awaitBatch(ctx context.Context) error {
	for pause := pollBackoff(); ; {
		changed := w.peer.Machine().JournalChanged()
		if w.kind.BatchBytes < machine.JournalSignalBytes || w.kind.Linger > 0 {
			changed = w.peer.Machine().Changed()
		}
		if err := w.commitIfDue(ctx); err != nil {
			return err
		}
		s, c, err := w.position()
		if err == nil && w.kind.Linger > 0 && s.Backlog(c) > 0 {
			w.dueBy(w.lingersUntil())
		}
		if err != nil || w.batchDue(s, c) {
			return err
		}
		if c.Flush > c.Resolved { // the clock is behind, or a lock is held
			if !pause.Sleep(ctx) {
				return context.Cause(ctx)
			}
			if err := w.tick(ctx); err != nil {
				return err
			}
			continue
		}
		wait := time.Until(w.due)
		if w.pending != nil {
			wait = min(wait, time.Until(w.pending.commitBy))
		}
		if !loop.Wait(ctx, wait, changed) {
			return context.Cause(ctx)
		}
	}
}

func (w *worker) lingersUntil() time.Time {
	if w.kind.Aligned && !w.last.IsZero() {
		return w.last.Add(w.kind.Linger - time.Duration(w.last.UnixNano())%w.kind.Linger)
	}
	return w.last.Add(w.kind.Linger)
}

func (w *worker) dueBy(t time.Time) {
	if t.Before(w.due) {
		w.due = t
	}
}

func (w *worker) batchDue(s *journal.State, c *journal.Consumer) bool {
	if s.Retired() { // the children are waiting
		return true
	}
	return w.hasFullBatch(s, c) || c.Gap != command.NoGap || c.Resolved < c.Flush && c.Flush <= s.Resolved || !time.Now().Before(w.due)
}

func (w *worker) hasFullBatch(s *journal.State, c *journal.Consumer) bool {
	enough := min(w.kind.BatchBytes, int64(c.MaxBacklog/4)+1)
	if _, spaceState := w.runner.opts.Space(); spaceState >= engine.Low {
		enough = min(enough, lowDiskBatchBytes)
	}
	return s.Backlog(c) >= enough
}

// deliver passes the next batch to the sink, and leaves it pending.
func (w *worker) deliver(ctx context.Context) error {
	s, c, err := w.position()
	if err != nil {
		return err
	}
	if c.Drained { // another node has committed the final batch
		return errFinished
	}
	size := min(s.Backlog(c), max(w.kind.BatchBytes, limits.MaxJournalBlockBytes))
	if w.kind.MemoryBytes == 0 {
		size = max(size, w.runner.opts.MemoryBytes/maxDeliveries)
	}
	if w.kind.MemberBytes > 0 && w.member() != "" {
		size = min(size, w.kind.MemberBytes) // a reservation for the largest block could leave others too little
	}
	if s.Backlog(c) > 0 {
		ctx, cancel := context.WithTimeout(ctx, deliverTimeout)
		w.sink.Prepare(ctx)
		cancel()
	}
	release, err := w.kind.memory.Acquire(ctx, w.member(), size)
	if err != nil {
		return err
	}
	defer release()
	page, err := w.peer.Machine().ReadJournal(s, c.Cursor, w.kind.BatchBytes)
	if err != nil {
		return err
	}
	b := Batch{
		Records: page.Records, After: s.Position(c.Cursor.Seq), End: s.Position(page.End.Seq),
		SinceMillis: c.Since, ResolvedMillis: max(page.Resolved, c.Resolved), Gap: gapOf(c), State: slices.Clone(c.State),
		Inherited: c.Inherited, Final: s.Retired() && page.End == s.End,
	}
	advance := command.JournalRequest{Op: command.JournalAdvance, Revision: c.Revision, Cursor: page.End, Epoch: b.End.Epoch, Millis: b.ResolvedMillis}
	if b.Final {
		advance.Op = command.JournalFinish
	}
	if page.End != s.End { // the rest has been waiting since the batch's resolved time
		w.due = w.due.Add(-time.Duration(s.Resolved-b.ResolvedMillis) * time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(ctx, deliverTimeout)
	defer cancel()
	if advance.State, err = w.sink.Deliver(ctx, &b); err == nil && c.Gap != command.NoGap {
		w.kind.gaps.Add(1)
		w.runner.logger(&w.registration).Warn("journal consumer missed changes", "table", w.source.Table.Name, "reason", c.Gap.String())
	}
	if b.NextWithin > 0 {
		w.dueBy(time.Now().Add(b.NextWithin))
	}
	records := len(page.Records)
	if w.repeated = b.Repeat; b.Repeat {
		w.due = time.Time{}
		advance.Op, advance.Cursor, advance.Epoch, advance.Millis = command.JournalAdvance, c.Cursor, b.After.Epoch, c.Resolved
		records = 0
	}
	if err != nil {
		return err
	}
	if w.pending != nil && w.pending.advance.Revision == c.Revision {
		records += w.pending.records
	}
	w.pending = &delivered{advance: advance, records: records, commitBy: w.committed.Add(b.CommitInterval)}
	return nil
}

// tick advances the resolved time of an idle partition.
func (w *worker) tick(ctx context.Context) error {
	if w.peer.Machine().Journal().Retired() {
		return nil
	}
	reply, err := w.execute(ctx, command.JournalRequest{Op: command.JournalTick})
	if storage.KindOf(err) == storage.WrongPartition {
		return w.awaitLocal(ctx, func(s *journal.State, _ *journal.Consumer) bool { return s.Retired() })
	}
	if err != nil {
		return err
	}
	return w.awaitLocal(ctx, func(s *journal.State, _ *journal.Consumer) bool { return s.Resolved >= reply.Resolved })
}

// awaitLocal waits until the local peer, which may be a follower, has applied a command.
func (w *worker) awaitLocal(ctx context.Context, applied func(*journal.State, *journal.Consumer) bool) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	for range loop.Changes(ctx, func() <-chan struct{} { return w.peer.Machine().Changed() }) {
		if s, c, err := w.current(); err != nil || applied(s, c) {
			return err
		}
	}
	return fmt.Errorf("wait for the local peer: %w", context.Cause(ctx))
}

func (g *registration) execute(ctx context.Context, req command.JournalRequest) (command.JournalReply, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	req.Region, req.Name = g.region, g.name
	return execute(ctx, g.client(), req)
}
