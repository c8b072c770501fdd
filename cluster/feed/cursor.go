package feed

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// delivered is the batches that a sink has taken since the cursor was last committed.
type delivered struct {
	advance  command.JournalRequest
	records  int
	commitBy time.Time
}

// current returns the journal and the committed consumer at the local peer. Any goroutine may call it.
func (w *worker) current() (*journal.State, *journal.Consumer, error) {
	s := w.peer.Machine().Journal()
	if c := s.Consumer(w.region, w.name); c != nil && c.Since == w.since {
		return s, c, nil
	}
	return nil, nil, errFinished
}

// position is like current, but returns the consumer as it will be once the pending batches are committed.
func (w *worker) position() (*journal.State, *journal.Consumer, error) {
	s, c, err := w.current()
	if err != nil || w.pending == nil || w.pending.advance.Revision != c.Revision {
		return s, c, err
	}
	next, advance := *c, &w.pending.advance
	next.Cursor, next.Resolved, next.State = advance.Cursor, advance.Millis, advance.State
	return s, &next, nil
}

// commitIfDue commits the pending batches by compare-and-set. Whether that wins or loses, the cursor has then moved.
func (w *worker) commitIfDue(ctx context.Context) error {
	p := w.pending
	if p == nil || w.commitCanWait() {
		return nil
	}
	w.pending, w.committed = nil, time.Now()
	reply, err := w.execute(ctx, p.advance)
	if err != nil {
		return fmt.Errorf("commit cursor: %w", err)
	}
	if reply.Applied {
		w.kind.records.Add(uint64(p.records))
	}
	return w.awaitLocal(ctx, func(_ *journal.State, c *journal.Consumer) bool { return c.Revision > p.advance.Revision })
}

// commitCanWait reports whether the commit would only trim a short journal, and nobody waits for it.
func (w *worker) commitCanWait() bool {
	s, c, err := w.current()
	return err == nil && time.Now().Before(w.pending.commitBy) && c.Revision == w.pending.advance.Revision &&
		!s.Retired() && !c.Inherited && c.Gap == command.NoGap && c.Flush <= c.Resolved && !w.hasFullBatch(s, c)
}
