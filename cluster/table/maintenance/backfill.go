package maintenance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// backfill is the progress of bringing existing items in line with one epoch of settings.
type backfill struct {
	settings command.Settings
	items    cursor
	// saved is when the position was last stored.
	saved time.Time
	// indexesRemoved is set once no entry of a deleted index is left.
	indexesRemoved bool
}

// retarget moves the backfill to new settings. It keeps its position if they need nothing new of
// the items, so that a stream or a tag does not restart a long index build. After a skipped epoch
// it starts over, since items may have been written under any settings meanwhile.
func (b *backfill) retarget(next command.Settings) (restarted bool) {
	last := b.settings
	b.settings = next
	if next.Epoch == last.Epoch {
		return false
	}
	b.indexesRemoved = false
	if next.ContinuesBackfill(&last) {
		return false
	}
	b.items = cursor{}
	return true
}

// backfillItems gives existing items their index entries and expiry times. It skips the items of a
// deleted table, which are about to be removed.
func (w *worker) backfillItems(ctx context.Context) (bool, error) {
	has, b := w.current(), &w.backfill
	if has == nil || has.Backfilled || w.deleted && w.group.Machine().Meta().Items > w.undeletable {
		return false, nil
	}
	w.resumeBackfill(has.Backfill)
	if !b.items.done {
		// A backfill writes index entries and rewrites items whose expiry time changes. It may use
		// the space reserved for deletions only if it can free some, by expiring items.
		building := slices.ContainsFunc(has.Indexes, func(d index.Definition) bool { return d.Building })
		if !w.group.AcceptsGrowth() && (building || has.TTLAttribute == "") {
			return false, nil
		}
		if w.opts.AdmitBackfill != nil && (building || has.TTLAttribute != "") {
			// An item that the leader lacks would get no entries on any peer.
			if err := w.opts.AdmitBackfill(w.group.Machine()); errors.Is(err, errcode.CountPending) {
				return false, nil // until the next poll
			} else if err != nil {
				return false, err
			}
		}
		n, err := w.advance(ctx, &b.items, w.tend())
		w.backfilled.Add(int64(n))
		if err != nil {
			return true, err
		}
		if !b.items.done {
			return true, w.savePosition(ctx, has.Backfill)
		}
	}
	if !b.indexesRemoved {
		return false, w.savePosition(ctx, has.Backfill)
	}
	complete := w.want
	complete.Backfilled = true
	return false, w.configure(ctx, complete)
}

// removeIndexes deletes the entries of deleted indexes.
func (w *worker) removeIndexes(ctx context.Context) (bool, error) {
	if !w.removes() {
		return false, nil
	}
	entries, err := w.group.Machine().StaleIndexEntries(w.maxItems)
	if errors.Is(err, machine.ErrScanIncomplete) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	var cmds []command.Command
	for i, size := 0, 0; i < len(entries) && size < w.maxBytes; i++ {
		cmds = append(cmds, command.Command{Kind: command.Reindex, Key: entries[i]})
		size += len(entries[i])
	}
	w.backfill.indexesRemoved = len(cmds) == 0
	_, err = w.propose(ctx, cmds...)
	return len(cmds) > 0, err
}

// countIndexes advances the item counts of indexes: each Configure counts one more page. It waits
// for the backfill, whose completion restarts the count.
func (w *worker) countIndexes(ctx context.Context) (bool, error) {
	if !w.counts() {
		return false, nil
	}
	w.maxCharge = background.ItemsSlice(stepItems) // the apply rules fix the size of a page
	err := w.configure(ctx, w.want)
	return w.uncounted(), err
}

func (w *worker) backfills() bool {
	has := w.current()
	return has != nil && !has.Backfilled
}

func (w *worker) removes() bool { return !w.backfill.indexesRemoved && w.current() != nil }

func (w *worker) counts() bool {
	has := w.current()
	return has != nil && has.Backfilled && w.uncounted()
}

func (w *worker) uncounted() bool {
	m := w.group.Machine().Meta()
	return m.Countable(command.MinVersion) || m.Counts != nil && !m.Counts.Done
}
