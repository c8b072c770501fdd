package router

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Transact executes commands atomically. A client token, which may be nil, makes it
// idempotent. Result.Results holds the result of each command.
//
// A transaction within one partition is a single command. Others use twoPhaseCommit.
func (r *Router) Transact(ctx context.Context, cmds []TableCommand, token *command.Txn) (command.Result, error) {
	if len(cmds) == 0 {
		return command.Result{}, storage.Validationf("a transaction of 0 operations")
	}
	for wait := r.newBackoff(); ; {
		res, err := r.transact(ctx, cmds, token)
		if err != nil || res.Err == nil || res.Err.Kind != storage.TransactionCanceled {
			return res, err
		}
		var met []TableCommand
		for i := range res.Results {
			switch storage.KindOf(errorOf(&res.Results[i])) {
			case storage.Other:
			case storage.TransactionConflict:
				met = append(met, cmds[i])
			default:
				return r.cancelUnlessCommitted(ctx, cmds, token, res) // it would be canceled anyway
			}
		}
		if met == nil || !r.awaitLocks(ctx, &wait, met) {
			return r.cancelUnlessCommitted(ctx, cmds, token, res)
		}
	}
}

// cancelUnlessCommitted returns a cancellation, unless an earlier request with the token has committed. A locked
// primary reports its conflict without looking for the token, and that request's own writes may fail the conditions.
func (r *Router) cancelUnlessCommitted(ctx context.Context, cmds []TableCommand, token *command.Txn, canceled command.Result) (command.Result, error) {
	if token == nil || len(canceled.Results) != len(cmds) || storage.KindOf(errorOf(&canceled.Results[Primary(cmds)])) != storage.TransactionConflict {
		return canceled, nil
	}
	if res, found, err := r.Replay(ctx, cmds, token); found || err != nil {
		return res, err
	}
	return canceled, nil
}

// Replay returns what Transact would if the transaction has already committed with this token. It
// only reads. found is false if the token is unused, and below cluster version 8.
func (r *Router) Replay(ctx context.Context, cmds []TableCommand, token *command.Txn) (res command.Result, found bool, err error) {
	if r.catalog.State().Region.Level < command.LevelTokenLookup {
		return res, false, nil
	}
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

// errorOf returns a result's error, avoiding a typed nil.
func errorOf(res *command.Result) error {
	if res.Err == nil {
		return nil
	}
	return res.Err
}

// transact tries a transaction once.
func (r *Router) transact(ctx context.Context, cmds []TableCommand, token *command.Txn) (command.Result, error) {
	for {
		p, together, err := r.singlePartition(cmds)
		if err != nil {
			return command.Result{}, err
		}
		if !together || token != nil {
			if err := r.catalog.State().RequireUpgrade(command.LevelTransactions, "This transaction"); err != nil {
				return command.Result{}, err
			}
		}
		if !together {
			return r.twoPhaseCommit(ctx, cmds, token)
		}
		whole := &command.Command{Kind: command.Transact, Ops: make([]command.Command, len(cmds)), Txn: token}
		for i, c := range cmds {
			whole.Ops[i] = *c.Command
		}
		out := r.dispatcher.ExecuteAll(ctx, []dispatch.Write{{Target: r.target(p), Command: whole}})[0]
		if !isMisrouted(out) {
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
