package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A step covers at most stepItems items, and ends with the item that reaches stepBytes. Beside
// clients it is only a slice of the budget.
const (
	stepItems = 1000
	stepBytes = 1 << 20
)

const (
	// leastPause separates the rounds on an idle node, so that its few writes do not always queue behind a step.
	leastPause = time.Millisecond
	// recheckEvery is how often a worker that waits for the budget looks for other work, and for new settings.
	recheckEvery = 250 * time.Millisecond
	// Clients may write items faster than the least budget expires them. So the urgency of expiry that
	// has not caught up for urgencyDelay rises, and reaches maxUrgency after another urgencyRamp. Its steps
	// grow too, because a partition commits only one at a time.
	urgencyDelay, urgencyRamp = 10 * time.Minute, 30 * time.Minute
	maxUrgency                = 0.75
)

// worker maintains one partition while this node leads it.
type worker struct {
	opts  *Options
	id    cluster.GroupID
	group Group
	// backfilled counts the items of the current backfill that are done.
	backfilled atomic.Int64

	// These are guarded by the scheduler's lock. rerun is set by a poll during a run, which may
	// have been about to return without seeing a change.
	running, rerun, resolving bool
	// hurry ends the wait before the current run.
	hurry chan struct{}

	// The rest belongs to the worker's goroutine while running is set, and otherwise to poll.

	// state is the catalog from which table, deleted, want and hasSettings were taken.
	state       *catalog.State
	table       *catalog.Table
	deleted     bool
	want        command.Settings
	hasSettings bool

	// maxItems and maxBytes bound the current step.
	maxItems, maxBytes int
	// maxCharge is the most that it is charged. A step that cannot keep to maxItems raises it.
	maxCharge time.Duration
	turns     [taskCount]turn
	// place, if set, is the worker's in the node's queue for steps, and placeOf the task that it is for.
	place   *background.Turn
	placeOf *turn

	backfill backfill
	// emptying is the pass over a deleted table's items, and undeletable how many the last one left.
	emptying    cursor
	undeletable int64
	// purged says that PurgeItems has been tried.
	purged   bool
	nextTrim time.Time
	// fullSince is since when the partition has refused writes for lack of space.
	fullSince time.Time
	evicting  bool
}

// A task performs one bounded step, if any is needed, and reports whether more remain.
type task struct {
	name string
	step func(*worker, context.Context) (more bool, err error)
	// retired says that a partition needs the task after it has split or been emptied, too.
	retired bool
	class   background.Class
	// pending reports whether a step may find work. Only the class Indexes has it.
	pending func(*worker) bool
}

const taskCount = 7

var tasks = [taskCount]task{
	{"empty deleted table", (*worker).emptyDeleted, true, background.Expiry, nil},
	{"remove index", (*worker).removeIndexes, false, background.Indexes, (*worker).removes},
	{"backfill", (*worker).backfillItems, false, background.Indexes, (*worker).backfills},
	{"count index items", (*worker).countIndexes, false, background.Indexes, (*worker).counts},
	{"expire items", (*worker).expire, false, background.Expiry, nil},
	{"trim", (*worker).trim, true, background.Expiry, nil},
	{"evict stream", (*worker).evictStream, true, background.Expiry, nil},
}

// refresh looks the table up in a catalog state, and reports whether it still exists.
func (w *worker) refresh(state *catalog.State) bool {
	if state == w.state {
		return true
	}
	table, live := state.Tables[w.table.Name]
	if w.table.Name == catalog.SystemTableName {
		table, live = state.System, state.System != nil
	}
	if w.table.IndexOf != nil {
		table, live = state.TableByID(w.table.ID)
	}
	if live = live && table.ID == w.table.ID; !live {
		table = state.Past[w.table.ID]
	}
	if table == nil {
		return false
	}
	w.state, w.table, w.deleted = state, table, !live
	w.want, w.hasSettings = table.Settings()
	return true
}

// mayHaveWork is a check in memory that spares idle partitions a goroutine on most polls.
func (w *worker) mayHaveWork() bool {
	if w.deleted || !time.Now().Before(w.nextTrim) {
		return true
	}
	has := w.current()
	if w.group.Machine().Retired() {
		return w.hasSettings && has == nil
	}
	return w.want.TTLAttribute != "" || w.hasSettings && (has == nil || !has.Backfilled || w.uncounted())
}

// run performs rounds of steps until no task has work left. A task that fails does not stop the
// others.
func (w *worker) run(ctx context.Context) error {
	defer func() { w.place = nil }()
	for {
		var failed error
		again, queued, pause := false, false, recheckEvery
		for i, t := range tasks {
			if ctx.Err() != nil || !w.group.IsLeader() || !w.refresh(w.opts.Catalog.State()) {
				return nil
			}
			if err := w.updateSettings(ctx); err != nil {
				return fmt.Errorf("apply settings: %w", err)
			}
			if m := w.group.Machine(); !t.retired && (m.Retired() || m.Meta().Emptied) {
				continue
			}
			if more, err := w.takeTurn(ctx, t, &w.turns[i]); err != nil {
				failed = fmt.Errorf("%s: %w", t.name, err)
			} else if w.turns[i].queued {
				again, queued = true, true
			} else if more {
				again, pause = true, min(pause, time.Until(w.turns[i].due))
			}
		}
		if !again {
			return failed
		}
		if !queued {
			w.place = nil // its task has been skipped
		} else if w.place == nil {
			pause = 0 // a later task has used it, so the one that waits can have its own
		}
		loop.Wait(ctx, max(pause, leastPause), w.place.Ready())
	}
}

// turn is a task's use of the budget.
type turn struct {
	// due is when its last step is paid for, and behind since when it has had more to do.
	due, behind time.Time
	pass        background.Pass
	// failed is set if its last step returned an error. queued is set while its next step waits for other partitions.
	failed, queued bool
}

// needsTurn reports whether a step has enough work to queue for. A retry does not queue, so that the failures of
// all tasks fall into one round, and end the run.
func (w *worker) needsTurn(t task, at *turn) bool {
	return !at.failed && t.pending(w) && w.group.Machine().Meta().Items > background.SliceItems
}

// queue reports whether a task's step must wait for those of other partitions. If not, place may be its turn.
func (w *worker) queue(at *turn) (place *background.Turn, waits bool) {
	if w.place == nil {
		w.place, w.placeOf = w.opts.Budget.RequestTurn(), at
	}
	return w.place, w.placeOf != at || w.place.Waits()
}

// takeTurn makes a step of a task, unless its last one is not paid for, or it waits for other partitions.
func (w *worker) takeTurn(ctx context.Context, t task, at *turn) (more bool, err error) {
	began := time.Now()
	// A partition that refuses growth only makes steps that free space.
	paced := w.opts.Budget.Paced() && w.group.AcceptsGrowth()
	if at.queued = false; paced && began.Before(at.due) {
		return true, nil
	}
	var charged time.Duration
	if paced && t.class == background.Indexes && !w.opts.CrossRegion && w.needsTurn(t, at) {
		var place *background.Turn
		if place, at.queued = w.queue(at); at.queued {
			return true, nil
		}
		defer func() { place.End(charged) }()
	}
	if w.placeOf == at {
		w.place = nil
	}
	if at.behind.IsZero() {
		at.behind = began
	}
	late := 0.0
	if t.class == background.Expiry {
		late = min(max(0, float64(began.Sub(at.behind)-urgencyDelay)/float64(urgencyRamp)), 1)
	}
	w.maxItems, w.maxBytes = stepItems, stepBytes
	if paced && !w.opts.CrossRegion {
		w.maxItems = background.SliceItems + int(late*(stepItems-background.SliceItems))
		w.maxBytes = background.SliceBytes + int(late*(stepBytes-background.SliceBytes))
	}
	w.maxCharge = background.ItemsSlice(w.maxItems)
	if t.class == background.Indexes {
		m := w.group.Machine().Meta()
		items, bytes := at.pass.Earned(m.Items, m.Bytes)
		w.maxItems, w.maxBytes = min(w.maxItems+items, stepItems), min(w.maxBytes+bytes, stepBytes)
	}
	more, err = t.step(w, ctx)
	if at.failed = err != nil; at.failed {
		return more, err // the task stays behind
	}
	if !more {
		*at = turn{}
		return false, nil
	}
	urgency := maxUrgency * late
	if !paced {
		urgency = 1
	}
	charged = min(time.Since(began), w.maxCharge)
	at.due = time.Now().Add(w.opts.Budget.Charge(t.class, charged, urgency))
	return true, nil
}

// cursor is the position of a pass over a partition's items.
type cursor struct {
	next []byte
	done bool
}

// advance proposes cmd for each item of the next page, and returns their number.
func (w *worker) advance(ctx context.Context, c *cursor, cmd command.Command) (int, error) {
	page, err := w.group.Machine().Scan(machine.PageRequest{Lo: c.next, Limit: w.maxItems, MaxBytes: w.maxBytes, WithTombstones: true})
	if err != nil {
		return 0, err
	}
	var cmds []command.Command
	for _, s := range page.Stored {
		if s.Exists {
			cmd.Key = s.Key
			cmds = append(cmds, cmd)
		}
	}
	if _, err := w.propose(ctx, cmds...); err != nil {
		return 0, err
	}
	c.next, c.done = append(slices.Clone(page.Last), 0), !page.More
	return len(cmds), nil
}

// propose submits idempotent commands together and returns how many took effect. A command that
// meets a transaction's lock is skipped.
func (w *worker) propose(ctx context.Context, cmds ...command.Command) (applied int, first error) {
	type outcome struct {
		applied bool
		err     error
	}
	done := make(chan outcome, len(cmds))
	for i := range cmds {
		w.group.Propose(cmds[i].Append(nil), func(res command.Result, err error) {
			if err == nil && res.Err != nil && res.Err.Kind != storage.TransactionConflict {
				err = res.Err
			}
			done <- outcome{res.Applied, err}
		})
	}
	for range cmds {
		select {
		case out := <-done:
			if first = cmp.Or(first, out.err); out.applied {
				applied++
			}
		case <-ctx.Done():
			return applied, context.Cause(ctx)
		}
	}
	// Tend changes an item's version only by deleting it, in a backfill as in expire.
	if applied > 0 && cmds[0].Kind == command.Tend && w.opts.Expired != nil {
		w.opts.Expired(w.table.Name, applied)
	}
	return applied, first
}
