package router

import (
	"cmp"
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Transact executes commands atomically. A client token, which may be nil, makes it
// idempotent. Result.Results holds the result of each command.
//
// A transaction within one partition is a single command. Others use twoPhaseCommit.
func (r *Router) Transact(ctx context.Context, cmds []TableCommand, token *command.Txn) (command.Result, error) {
	return r.ClaimAndTransact(ctx, nil, cmds, token)
}

// ClaimAndTransact is Transact for a client. Unless claims is nil, it also refuses a token that was used on other partitions.
func (r *Router) ClaimAndTransact(ctx context.Context, claims *Claims, cmds []TableCommand, token *command.Txn) (command.Result, error) {
	if len(cmds) == 0 {
		return command.Result{}, storage.Validationf("a transaction of 0 operations")
	}
	res, err := r.retryTransact(ctx, &request{cmds: cmds, token: token, claim: r.newClaim(claims, cmds, token), arrived: arrivalOf(ctx)})
	if token == nil {
		return res, err
	}
	return r.confirmFailure(ctx, cmds, token, res, err)
}

// request is what the attempts of one call of Transact share.
type request struct {
	cmds  []TableCommand
	token *command.Txn
	claim *claim
	// answered is when the last attempt learned whether it may commit.
	arrived, answered time.Time
	// order and ticket are set by the first two-phase commit.
	order  lockOrder
	ticket *ticket
}

// retryTransact repeats a transaction while it fails only because of locks, or of another request with its token.
func (r *Router) retryTransact(ctx context.Context, q *request) (command.Result, error) {
	defer func() {
		if q.ticket != nil {
			r.queues.leave(q.ticket)
		}
	}()
	for wait := r.newBackoff(); ; {
		res, err := r.transact(ctx, q)
		if q.claim.lost(&res, err) && wait.retry(ctx) {
			continue
		}
		if err != nil {
			return res, err
		}
		if metCancellation(&res) {
			if err := r.reopen(ctx, q, &res); err != nil {
				return command.Result{}, err
			}
		} else if met, only := conflictsOf(q.cmds, &res); !only || !r.awaitLocks(ctx, &wait, met) {
			return res, nil
		}
	}
}

// conflictsOf returns the commands that have met locks, and whether the transaction was canceled for that alone.
func conflictsOf(cmds []TableCommand, res *command.Result) (met []TableCommand, only bool) {
	only = true
	for i := range res.Results {
		if err := errorOf(&res.Results[i]); storage.KindOf(err) == storage.TransactionConflict {
			met = append(met, cmds[i])
		} else if err != nil {
			only = false
		}
	}
	return met, only && met != nil
}

// errorOf returns a result's error, avoiding a typed nil.
func errorOf(res *command.Result) error {
	if res.Err == nil {
		return nil
	}
	return res.Err
}

// transact tries a transaction once.
func (r *Router) transact(ctx context.Context, q *request) (command.Result, error) {
	cmds, token := q.cmds, q.token
	for {
		p, together, err := r.singlePartition(cmds)
		if err != nil {
			return command.Result{}, err
		}
		if !together {
			return r.twoPhaseCommit(ctx, q)
		}
		if err := q.claim.acquire(ctx); err != nil {
			return r.replayUnclaimed(ctx, q, err)
		}
		whole := &command.Command{Kind: command.Transact, Ops: make([]command.Command, len(cmds))}
		if token != nil {
			whole.Txn = &command.Txn{Token: token.Token, Digest: token.Digest, Claim: q.claim.id()}
		}
		for i, c := range cmds {
			whole.Ops[i], whole.Epoch = *c.Command, cmp.Or(whole.Epoch, c.Command.Epoch)
		}
		out := r.dispatcher.ExecuteAll(ctx, []dispatch.Write{{Target: r.target(p), Command: whole}})[0]
		if !isMisrouted(out) {
			q.answered = time.Now()
			return out.Result, out.Err
		}
		if err := r.reroute(ctx, p); err != nil {
			return command.Result{}, err
		}
	}
}

// singlePartition returns the partition that holds the keys of all commands, if there is one.
func (r *Router) singlePartition(cmds []TableCommand) (all *catalog.Partition, together bool, err error) {
	for _, c := range cmds {
		p, err := r.find(c.Table, c.Command.Key)
		switch {
		case err != nil:
			return nil, false, err
		case all == nil:
			all = p
		case p.Group != all.Group:
			return nil, false, nil
		}
	}
	return all, true, nil
}
