package router

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Phase one locks all items in parallel, unless they are contended. A transaction waits for an item only while
// it holds all of its items before that one in key order, and none after it. Waits therefore form no cycle, and of
// the transactions that compete for an item, the one that gets it goes on.

// maxLockRetries is how often an attempt retries while it holds locks. It then releases them, so that one stuck
// item does not block the others.
const maxLockRetries = 5

// lockOrder says in which steps a request locks its items. Its attempts share it.
type lockOrder struct {
	// sorted has the indexes of the commands, by table and key.
	sorted []int
	// contended is set for a command that must have its lock before later ones are sent.
	contended []bool
}

func newLockOrder(cmds []TableCommand) lockOrder {
	o := lockOrder{sorted: make([]int, len(cmds)), contended: make([]bool, len(cmds))}
	for i := range cmds {
		o.sorted[i] = i
	}
	slices.SortFunc(o.sorted, func(a, b int) int { return compareItems(cmds[a], cmds[b]) })
	return o
}

// step returns the commands to send once the first held have their locks.
func (o lockOrder) step(held int) []int {
	rest := o.sorted[held:]
	if at := slices.IndexFunc(rest, func(i int) bool { return o.contended[i] }); at >= 0 {
		return rest[:at+1]
	}
	return rest
}

// prepare runs phase one.
func (x *transaction) prepare(ctx context.Context, r *Router, order lockOrder) (command.Result, error) {
	ctx, timer := trace.Enter(ctx, trace.Prepare)
	x.lockAll(ctx, r, order)
	res, err := x.prepareResult()
	timer.End(cmp.Or(err, errorOf(&res)))
	return res, err
}

// lockAll returns once all items are locked, or one of x.outcomes says why not.
func (x *transaction) lockAll(ctx context.Context, r *Router, order lockOrder) {
	var wait conflictBackoff
	for held := 0; held < len(x.locks); {
		step := order.step(held)
		x.lock(ctx, r, step)
		if slices.ContainsFunc(step, x.failed) {
			if res, _ := x.prepareResult(); storage.KindOf(errorOf(&res)) == storage.TransactionCanceled {
				x.lock(ctx, r, order.sorted[held+len(step):]) // a cancellation has a reason for each item
			}
			return
		}
		at := slices.IndexFunc(step, x.conflicted)
		if at < 0 {
			held += len(step)
			continue
		}
		held += at
		// Marking every conflict would cost a round trip for each. The first usually keeps competitors from the others.
		order.contended[step[at]] = true
		outOfOrder := slices.ContainsFunc(step[at:], func(i int) bool { return x.mayHold[i] })
		if held == 0 || outOfOrder || wait.retries == maxLockRetries || !r.awaitLocks(ctx, &wait, commandsAt(x.locks, step[at:])) {
			return
		}
	}
}

func commandsAt(cmds []TableCommand, indexes []int) []TableCommand {
	some := make([]TableCommand, len(indexes))
	for n, i := range indexes {
		some[n] = cmds[i]
	}
	return some
}

// lock sends some of the lock commands in parallel.
func (x *transaction) lock(ctx context.Context, r *Router, indexes []int) {
	began := time.Now()
	for n, out := range r.executeAll(ctx, commandsAt(x.locks, indexes)) {
		i := indexes[n]
		x.outcomes[i] = out
		x.mayHold[i] = !x.conflicted(i)
	}
	x.stepTime = time.Since(began)
}

func (x *transaction) conflicted(i int) bool {
	return storage.KindOf(refusalOf(&x.outcomes[i])) == storage.TransactionConflict
}

// refused returns the commands whose conditions have failed.
func (x *transaction) refused() (cmds []TableCommand) {
	for i, lock := range x.locks {
		if storage.KindOf(refusalOf(&x.outcomes[i])) == storage.ConditionalCheckFailed {
			cmds = append(cmds, lock)
		}
	}
	return cmds
}

// failed reports whether a command has not locked its item, for another reason than a conflict.
func (x *transaction) failed(i int) bool {
	out := &x.outcomes[i]
	return out.Err != nil || out.Result.Err != nil && !x.conflicted(i) || i == x.primary && x.replayed()
}

// replayed reports whether the primary knows the token, because another request with it has committed.
func (x *transaction) replayed() bool {
	res := &x.outcomes[x.primary].Result
	return res.Err == nil && command.Decision(res.Seq) == command.Committed
}

// prepareResult combines the outcomes of phase one. Applied means that all items are locked.
func (x *transaction) prepareResult() (command.Result, error) {
	if primary := x.outcomes[x.primary].Result; metCancellation(&primary) {
		return primary, nil
	}
	if x.replayed() {
		return command.Result{}, nil
	}
	res := command.Result{Results: make([]command.Result, len(x.outcomes))}
	canceled, size := false, 0
	for i, out := range x.outcomes {
		if out.Err != nil {
			return command.Result{}, out.Err
		}
		res.Results[i] = out.Result
		x.millis = max(x.millis, out.Result.Millis)
		if err := out.Result.Err; err != nil {
			canceled = true
			switch err.Kind {
			case storage.IdempotentParameterMismatch, storage.Unavailable, storage.Ambiguous, storage.StaleRequest,
				storage.ResourceNotFound, storage.Throttled, storage.ReadOnly:
				return command.Result{}, err
			}
		}
		if x.locks[i].Command.Kind != command.Check {
			size += out.Result.NewSize
		}
	}
	if canceled {
		res.Err = machine.Cancel(res.Results)
		return res, nil
	}
	res.Applied = true
	return res, machine.CheckTransactSize(size)
}
