package maintenance

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
)

// These bound the work that a backfill repeats under another leader: to savePositionEvery, and to
// 1/savedFraction of the stored items, or one full step if that is more.
const savePositionEvery, savedFraction = 5 * time.Second, 4

// position returns how far the backfill has come. A shortened key only repeats some items.
func (w *worker) position() command.BackfillPosition {
	c := w.backfill.items
	return command.BackfillPosition{
		Next: string(c.next[:min(len(c.next), command.MaxBackfillKeyBytes)]), Done: c.done, Items: uint64(w.backfilled.Load()),
	}
}

// resumeBackfill skips the items that earlier leaders have backfilled for the current settings.
func (w *worker) resumeBackfill(stored command.BackfillPosition) {
	if stored.After(w.position()) {
		w.backfill.items = cursor{next: []byte(stored.Next), done: stored.Done}
		w.backfilled.Store(int64(stored.Items))
	}
}

// savePosition stores the position in the partition, if that is due. It follows the steps in the log,
// so every peer that has the position has their effects too.
func (w *worker) savePosition(ctx context.Context, stored command.BackfillPosition) error {
	s := w.want
	s.Backfill = w.position()
	advanced := s.Backfill.Items >= stored.Items+max(stepItems, stored.Items/savedFraction)
	due := s.Backfill.Done || advanced || time.Since(w.backfill.saved) >= savePositionEvery
	if !due || !s.Backfill.After(stored) {
		return nil
	}
	w.backfill.saved = time.Now()
	return w.configure(ctx, s)
}
