package router

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// What meets the lock of a transaction over several partitions asks the anchor what became of
// it, and finishes it where it is decided: its coordinator may have died.

const (
	// conflictFor is how long a write is tried that meets transactions.
	conflictFor = time.Second
	// The wait between two attempts doubles from the first to the last.
	firstWait = 2 * time.Millisecond
	maxWait   = 64 * time.Millisecond
)

// patience waits between attempts, in all for conflictFor.
type patience struct{ next, total time.Duration }

// on waits for the next attempt, and reports whether there is to be one.
func (p *patience) on(ctx context.Context) bool {
	if p.total >= conflictFor {
		return false
	}
	p.next = min(max(2*p.next, firstWait), maxWait)
	p.total += p.next
	// Two that have met would meet again.
	return pause(ctx, p.next/2+rand.N(p.next))
}

// pause waits, but not longer than ctx, and reports whether it waited to the end.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// settle finishes the transactions that have locked items of a table, as far as they are
// decided, and reports whether any was.
func (r *Router) settle(ctx context.Context, t *catalog.Table, locks []machine.Lock) (bool, error) {
	var asked []command.TxnID
	var asks []TableCommand
	for _, l := range locks {
		if !slices.Contains(asked, l.ID) {
			asked = append(asked, l.ID)
			asks = append(asks, at(l.Anchor, command.Resolve, command.Txn{ID: l.ID}))
		}
	}
	decisions := make([]command.Decision, len(asks))
	for i, out := range r.executeAll(ctx, asks) {
		switch {
		case storage.KindOf(out.Err) == storage.ResourceNotFound, out.Err != nil && !r.stores(asks[i].Table.ID):
			gone, err := r.gone(ctx, asks[i].Table.ID)
			if err != nil || !gone {
				return false, err
			}
			decisions[i] = command.Aborted // with the anchor's table, the decision is gone
		case out.Err != nil:
			return false, out.Err
		case refusalOf(&out) != nil:
			return false, refusalOf(&out)
		default:
			decisions[i] = command.Decision(out.Result.Seq)
		}
	}
	var ends []TableCommand
	for _, l := range locks {
		if d := decisions[slices.Index(asked, l.ID)]; d != command.Undecided {
			ends = append(ends, at(command.Place{Table: t.ID, Key: l.Key}, command.Finish, command.Txn{ID: l.ID, Decision: d}))
		}
	}
	return len(ends) > 0, r.all(ctx, ends)
}

// gone reports whether there is no such table any more. This node may only not have heard of
// it yet.
func (r *Router) gone(ctx context.Context, table string) (bool, error) {
	if r.stores(table) {
		return false, nil
	}
	if err := r.catalog.Refresh(ctx); err != nil {
		return false, err
	}
	return !r.stores(table), nil
}

// stores reports whether a table exists, and has not dropped its partitions to become strong.
func (r *Router) stores(table string) bool {
	t, ok := r.catalog.State().TableByID(table)
	return ok && (t.Strong == nil || len(t.Partitions) > 0)
}

// all carries out steps of transactions, and returns the first error.
func (r *Router) all(ctx context.Context, steps []TableCommand) error {
	for _, out := range r.executeAll(ctx, steps) {
		if out.Err != nil {
			return out.Err
		}
		if err := refusalOf(&out); err != nil {
			return err
		}
	}
	return nil
}

// at is a step of a transaction at an item.
func at(p command.Place, kind command.Kind, txn command.Txn) TableCommand {
	return TableCommand{
		Table:   &catalog.Table{Table: schema.Table{ID: p.Table}},
		Command: &command.Command{Kind: kind, Key: p.Key, Txn: &txn},
	}
}

// clear makes way for commands that have met transactions, as far as those are decided. What
// goes wrong the next attempt finds, too.
func (r *Router) clear(ctx context.Context, met []TableCommand) {
	for _, c := range met {
		_, _ = r.Stored(ctx, c.Table, c.Command.Key, true)
	}
}

// Recover ends transactions that their coordinators have left: those that hold locks in a
// partition of a table, and those that were committed there.
func (r *Router) Recover(ctx context.Context, t *catalog.Table, held []machine.Lock, decided []machine.Unfinished) error {
	if len(held) > 0 {
		if _, err := r.settle(ctx, t, held); err != nil {
			return err
		}
	}
	for _, u := range decided {
		if err := r.finish(ctx, u.ID, u.Others); err != nil {
			return err
		}
		if err := r.forget(ctx, command.Place{Table: t.ID, Key: u.Key}, u.ID); err != nil {
			return err
		}
	}
	return nil
}

// forget tells a committed transaction's anchor that all others have finished.
func (r *Router) forget(ctx context.Context, anchor command.Place, id command.TxnID) error {
	return r.all(ctx, []TableCommand{at(anchor, command.Finish, command.Txn{ID: id, Decision: command.Committed, Force: true})})
}

// finish does what was committed to all items but the anchor. One whose table is gone needs
// nothing any more.
func (r *Router) finish(ctx context.Context, id command.TxnID, others []command.Place) error {
	done := command.Txn{ID: id, Decision: command.Committed}
	var steps []TableCommand
	for _, p := range others {
		gone, err := r.gone(ctx, p.Table)
		if err != nil {
			return err
		}
		if !gone {
			steps = append(steps, at(p, command.Finish, done))
		}
	}
	return r.all(ctx, steps)
}
