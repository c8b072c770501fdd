package maintenance

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

// expire deletes items whose TTL has passed. The partition checks each one again at apply, against
// the settings it has then.
func (w *worker) expire(ctx context.Context) (bool, error) {
	if has := w.current(); has == nil || has.TTLAttribute == "" || frozen(w.table) {
		return false, nil
	}
	if w.table.Loading != nil {
		return false, nil // a restore counts its items before it finishes
	}
	passed, whyNot := w.opts.Passed(w.table)
	if whyNot != "" {
		return false, nil // the node's status has the reason
	}
	tend := w.tend()
	due, err := w.group.Machine().Due(w.opts.lagged(w.table, passed).UnixMilli(), w.maxItems)
	if err != nil {
		return false, err
	}
	var cmds []command.Command
	for i, size := 0, 0; i < len(due) && size < w.maxBytes; i++ {
		// Apply reads each item and may copy it to the stream, so its size counts toward the step.
		stored, err := w.group.Machine().Get(due[i])
		if err != nil {
			return false, err
		}
		if stored.Lock == nil {
			tend.Key = due[i]
			cmds = append(cmds, tend)
			size += len(due[i]) + len(stored.Item)
		}
	}
	deleted, err := w.propose(ctx, cmds...)
	return deleted > 0, err
}

// tend returns a Tend command without its key. Apply would otherwise judge expiry by the partition
// clock, which no other region has confirmed, and which stays ahead after a wrong time is corrected.
func (w *worker) tend() command.Command {
	cmd := command.Command{Kind: command.Tend, ExpireUntil: 1} // nothing expires
	if passed, whyNot := w.opts.Passed(w.table); whyNot == "" && !frozen(w.table) {
		cmd.ExpireUntil = max(w.opts.lagged(w.table, passed).UnixMilli(), 1)
	}
	return cmd
}

// lagged returns the latest TTL of the items that a table deletes at a time.
func (o *Options) lagged(table *catalog.Table, at time.Time) time.Time {
	if o.ExpiryLag == nil {
		return at
	}
	return at.Add(-o.ExpiryLag(table.Name))
}

// frozen reports whether items must not expire, because a backup would be wrong. A deleted table is
// archived as it was. The copy of a moving table has no journal yet, and gets its source's deletions.
func frozen(t *catalog.Table) bool {
	if m := t.Moving(); m != nil && m.Attempt > 0 && !m.Switched {
		return true
	}
	return t.Status == catalog.Deleting && t.Held()
}
