package router

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Lock resolution: a request that encounters a transaction's lock asks the primary for the
// decision and applies it, because the coordinator may have died.

const (
	// conflictTimeout is how long a write that conflicts with transactions is retried.
	conflictTimeout = time.Second
	// crossRegionConflictTimeout includes the attempts, which take longer than the waits across regions.
	crossRegionConflictTimeout = 3 * time.Second
	// The wait between attempts doubles from firstWait to maxWait.
	firstWait = 2 * time.Millisecond
	maxWait   = 64 * time.Millisecond
	// resolveEvery is how many retries there are for each lock resolution. That takes up to three round trips, in
	// which a live coordinator releases its locks anyway.
	resolveEvery = 3
)

// conflictBackoff paces retries, for conflictTimeout in total.
type conflictBackoff struct {
	next, total time.Duration
	retries     int
	// began is set only across regions.
	began time.Time
}

func (r *Router) newBackoff() conflictBackoff {
	if r.crossRegion {
		return conflictBackoff{began: time.Now()}
	}
	return conflictBackoff{}
}

// retry waits before the next attempt. It returns false if the caller should give up.
func (p *conflictBackoff) retry(ctx context.Context) bool {
	// A first attempt may have been slow for another reason, such as an election.
	if p.total >= conflictTimeout || p.retries > 1 && !p.began.IsZero() && time.Since(p.began) >= crossRegionConflictTimeout {
		return false
	}
	p.next = min(max(2*p.next, firstWait), maxWait)
	p.total += p.next
	p.retries++
	defer trace.Begin(ctx, trace.LockWait).End(nil)
	// Jitter keeps two conflicting requests from colliding again. That of loop.Backoff is narrower.
	return loop.Sleep(ctx, p.next/2+rand.N(p.next))
}

// awaitLocks precedes another attempt at commands that have met locks. It returns false if the caller should give up.
func (r *Router) awaitLocks(ctx context.Context, wait *conflictBackoff, met []TableCommand) bool {
	if !wait.retry(ctx) {
		return false
	}
	if wait.retries%resolveEvery == resolveEvery-1 {
		r.resolveBlocking(ctx, met)
	}
	return true
}

// tableLock is a lock with the ID of its item's table.
type tableLock struct {
	table string
	layout.Lock
}

// resolveLocks finishes the locks whose transactions are decided, and reports whether there were any.
func (r *Router) resolveLocks(ctx context.Context, t *catalog.Table, locks []layout.Lock) (bool, error) {
	all := make([]tableLock, len(locks))
	for i, l := range locks {
		all[i] = tableLock{t.ID, l}
	}
	return r.resolveTableLocks(ctx, all)
}

// resolveTableLocks is resolveLocks for any tables. It needs two commits, however many locks there are.
func (r *Router) resolveTableLocks(ctx context.Context, locks []tableLock) (_ bool, err error) {
	ctx, timer := trace.Enter(ctx, trace.ResolveLocks)
	defer func() { timer.End(err) }()
	var asked []command.TxnID
	var asks []TableCommand
	for _, l := range locks {
		if !slices.Contains(asked, l.ID) {
			// The primary may be in a table that this node has not heard of yet.
			if _, err := r.tableDeleted(ctx, l.Primary.Table); err != nil {
				return false, err
			}
			asked = append(asked, l.ID)
			asks = append(asks, txnStep(l.Primary, command.Resolve, command.Txn{ID: l.ID}))
		}
	}
	decisions := make([]command.Txn, len(asks))
	for i, out := range r.executeAll(ctx, asks) {
		switch {
		case storage.KindOf(out.Err) == storage.ResourceNotFound, out.Err != nil && !r.stores(asks[i].Table.ID):
			gone, err := r.tableDeleted(ctx, asks[i].Table.ID)
			if err != nil || !gone {
				return false, cmp.Or(err, errPrimaryUnknown)
			}
			decisions[i] = command.Txn{ID: asked[i], Decision: command.Aborted} // the commit record was deleted with the primary's table
		case out.Err != nil:
			return false, out.Err
		case refusalOf(&out) != nil:
			return false, refusalOf(&out)
		default:
			decisions[i] = command.Txn{ID: asked[i], Decision: command.Decision(out.Result.Seq), Millis: out.Result.Millis}
		}
	}
	var ends []TableCommand
	for _, l := range locks {
		if d := decisions[slices.Index(asked, l.ID)]; d.Decision != command.Undecided {
			ends = append(ends, txnStep(command.ItemRef{Table: l.table, Key: l.Key}, command.Finish, d))
		}
	}
	return len(ends) > 0, r.executeSteps(ctx, ends)
}

var errPrimaryUnknown error = storage.Errorf(storage.Unavailable, "an item is locked by a transaction whose primary partition was not found")

// tableDeleted reports whether a table is deleted. It refreshes the catalog, since the table may
// just be new.
func (r *Router) tableDeleted(ctx context.Context, table string) (bool, error) {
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

// executeSteps executes transaction steps and returns the first error.
func (r *Router) executeSteps(ctx context.Context, steps []TableCommand) error {
	return firstError(r.executeAll(ctx, steps))
}

func firstError(outcomes []Outcome) error {
	for _, out := range outcomes {
		if out.Err != nil {
			return out.Err
		}
		if err := refusalOf(&out); err != nil {
			return err
		}
	}
	return nil
}

// txnStep builds a transaction step for one item.
func txnStep(p command.ItemRef, kind command.Kind, txn command.Txn) TableCommand {
	return TableCommand{
		Table:   &catalog.Table{Table: schema.Table{ID: p.Table}},
		Command: &command.Command{Kind: kind, Key: p.Key, Txn: &txn},
	}
}

// resolveBlocking resolves the decided locks that blocked commands. It ignores errors, because the
// next attempt will report them.
func (r *Router) resolveBlocking(ctx context.Context, met []TableCommand) {
	if r.crossRegion && len(met) > 1 { // one at a time would take several round trips per item
		keys := tableKeysOf(met)
		if found, _, err := r.getAll(ctx, keys); err == nil {
			_, _ = r.resolveReadLocks(ctx, keys, found)
			return
		}
	}
	for _, c := range met {
		_, _ = r.Stored(ctx, c.Table, c.Command.Key, true)
	}
}

// Recover finishes transactions abandoned by their coordinators: those that hold locks in a
// partition, and those with a commit record there.
func (r *Router) Recover(ctx context.Context, t *catalog.Table, held []layout.Lock, decided []machine.Unfinished) error {
	if len(held) > 0 {
		if _, err := r.resolveLocks(ctx, t, held); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(decided, recoverBatch) {
		if err := r.finish(ctx, some...); err != nil {
			return err
		}
		releases := make([]TableCommand, len(some))
		for i, u := range some {
			releases[i] = releaseStep(command.ItemRef{Table: t.ID, Key: u.Key}, u.ID)
		}
		if err := r.executeSteps(ctx, releases); err != nil {
			return err
		}
	}
	return nil
}

// recoverBatch is how many transactions Recover finishes at once. A coordinator that dies leaves the commit
// records of its last second.
const recoverBatch = 32

// releaseStep tells the primary of a committed transaction that all secondaries are finished.
func releaseStep(primary command.ItemRef, id command.TxnID) TableCommand {
	return txnStep(primary, command.Finish, command.Txn{ID: id, Decision: command.Committed, Force: true})
}

// finish applies committed transactions to their secondaries, skipping deleted tables.
func (r *Router) finish(ctx context.Context, committed ...machine.Unfinished) error {
	var steps []TableCommand
	for _, u := range committed {
		for _, p := range u.Others {
			gone, err := r.tableDeleted(ctx, p.Table)
			if err != nil {
				return err
			}
			if !gone {
				steps = append(steps, txnStep(p, command.Finish, command.Txn{ID: u.ID, Decision: command.Committed, Millis: u.Millis}))
			}
		}
	}
	return r.executeSteps(ctx, steps)
}
