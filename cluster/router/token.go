package router

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A client that times out repeats its transaction with the same token, so several nodes may be running it at
// once. None of them may report a failure while another can still commit.

type arrivalKey struct{}

// WithArrival tells Transact when the node received its request, if that may have waited since.
func WithArrival(ctx context.Context, arrived time.Time) context.Context {
	return context.WithValue(ctx, arrivalKey{}, arrived)
}

func arrivalOf(ctx context.Context) time.Time {
	if arrived, _ := ctx.Value(arrivalKey{}).(time.Time); !arrived.IsZero() {
		return arrived
	}
	return time.Now()
}

// Replay returns what Transact would if the transaction has already committed with this token. It
// only reads. found is false if the token is unused.
func (r *Router) Replay(ctx context.Context, cmds []TableCommand, token *command.Txn) (res command.Result, found bool, err error) {
	primary := cmds[Primary(cmds)]
	if found, err = r.tokenUsed(ctx, primary.Table, primary.Command.Key, token); !found || err != nil {
		return res, false, err
	}
	res, err = r.replayResult(ctx, cmds)
	return res, err == nil, err
}

func (r *Router) tokenUsed(ctx context.Context, t *catalog.Table, key []byte, token *command.Txn) (bool, error) {
	now, err := r.now()
	if err != nil {
		return false, err
	}
	return atOwner(ctx, r, t, key, func(target dispatch.Target) (bool, error) {
		return r.dispatcher.TokenUsed(ctx, target, key, token, now.UnixMilli())
	})
}

// replayResult builds the response to a transaction that was already applied: the item sizes.
func (r *Router) replayResult(ctx context.Context, cmds []TableCommand) (command.Result, error) {
	found, _, err := r.getAll(ctx, tableKeysOf(cmds)) // current sizes, so no snapshot is needed
	switch storage.KindOf(err) {
	case storage.Validation: // the items have outgrown a transaction
		return command.Result{Results: make([]command.Result, len(cmds))}, nil
	case storage.Unavailable: // that would say that nothing was written
		err = storage.Errorf(storage.Ambiguous, "read the items of a committed transaction: %w", err)
	}
	res := command.Result{Results: make([]command.Result, len(found))}
	for i, s := range found {
		res.Results[i] = command.Result{Existed: s.Exists, OldSize: s.Size, NewSize: s.Size, Version: s.Version}
	}
	return res, err
}

// ReplayOrCancel is Replay for a caller that will otherwise refuse the transaction. If it finds nothing, no request
// with this token that a node has received so far will commit. It fails with TransactionInProgress if one is about to,
// and with Full if the disks have no space for the cancellation.
func (r *Router) ReplayOrCancel(ctx context.Context, cmds []TableCommand, token *command.Txn) (res command.Result, found bool, err error) {
	out := r.executeAll(ctx, []TableCommand{txnStep(placeOf(cmds[Primary(cmds)]), command.CancelToken, *token)})[0]
	if storage.KindOf(out.Err) == storage.Full {
		if res, found, err = r.replayUnlessLocked(ctx, cmds, token); found || err != nil {
			return res, found, err
		}
	}
	if err := cmp.Or(out.Err, refusalOf(&out)); err != nil {
		return res, false, err
	}
	switch command.Decision(out.Result.Seq) {
	case command.Aborted:
		return res, false, nil
	case command.Committed:
		res, err = r.replayResult(ctx, cmds)
		return res, err == nil, err
	}
	return res, false, machine.InProgress()
}

// replayUnlessLocked is what can be done of ReplayOrCancel without a write.
func (r *Router) replayUnlessLocked(ctx context.Context, cmds []TableCommand, token *command.Txn) (res command.Result, found bool, err error) {
	// The lock comes first, because a commit replaces it with the token.
	if err := r.checkNotInProgress(ctx, []TableCommand{cmds[Primary(cmds)]}, token); err != nil {
		return res, false, err
	}
	return r.Replay(ctx, cmds, token)
}

// checkNotInProgress fails if a request with the token has locked the item of one of the commands.
func (r *Router) checkNotInProgress(ctx context.Context, cmds []TableCommand, token *command.Txn) error {
	found, _, err := r.getAll(ctx, tableKeysOf(cmds))
	if slices.ContainsFunc(found, func(s layout.Record) bool { return s.Lock != nil && s.Lock.ID.HasToken(token.Token) }) {
		return machine.InProgress()
	}
	return err
}

// confirmFailure returns the outcome of a request. If that says that nothing has happened, it first makes sure
// that this is true of all requests with the token.
func (r *Router) confirmFailure(ctx context.Context, cmds []TableCommand, token *command.Txn, res command.Result, failure error) (command.Result, error) {
	switch storage.KindOf(cmp.Or(failure, errorOf(&res))) {
	case storage.TransactionCanceled:
		if command.Decision(res.Seq) == command.Aborted {
			return res, nil
		}
		met, _ := conflictsOf(cmds, &res)
		// A transaction is not canceled for a conflict with itself. Safety does not depend on this read.
		if err := r.checkNotInProgress(ctx, met, token); storage.KindOf(err) == storage.TransactionInProgress {
			return command.Result{}, err
		}
	case storage.Validation, storage.ReadOnly, storage.Full, storage.Throttled:
	default:
		return res, failure
	}
	if replayed, found, err := r.ReplayOrCancel(ctx, cmds, token); found || err != nil {
		return replayed, err
	}
	return res, failure
}

// metCancellation reports whether a transaction was refused because a request with its token has been canceled.
func metCancellation(res *command.Result) bool {
	return storage.KindOf(errorOf(res)) == storage.TransactionInProgress && res.Millis != 0
}

// replySlack bounds the effect of clock skew on reopen. It allows for a refusal that took longer to commit than the cancellation.
const replySlack = 100 * time.Millisecond

// reopen removes the cancellation that a refusal reports, if the request arrived after it.
func (r *Router) reopen(ctx context.Context, q *request, refusal *command.Result) error {
	now, err := r.now()
	if err != nil {
		return err
	}
	// Comparing ages needs no synchronized clocks. But the request's age includes the time that the refusal
	// took to get here, so the clocks decide a close case.
	canceled := time.UnixMilli(refusal.Millis)
	olderBy := q.answered.Sub(q.arrived) - time.UnixMilli(int64(refusal.Seq)).Sub(canceled)
	if olderBy > replySlack || olderBy > 0 && now.Add(-time.Since(q.arrived)).Before(canceled) {
		return machine.InProgress()
	}
	txn := command.Txn{Token: q.token.Token, Digest: q.token.Digest, Millis: refusal.Millis}
	return r.executeSteps(ctx, []TableCommand{txnStep(placeOf(q.cmds[Primary(q.cmds)]), command.ReopenToken, txn)})
}
