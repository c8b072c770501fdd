package router

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// finishTimeout bounds a coordinator's attempt to finish its transaction. Partition leaders
// take over after that.
const finishTimeout = 10 * time.Second

// twoPhaseCommit makes one attempt at a multi-partition transaction. Phase one locks each item
// with a command that evaluates the operation and stores its result. Phase two commits at
// one item, the primary (Txn.Anchor). That is the commit point: the client gets its
// response, and the secondaries are finished in the background.
// two_phase_commit_model_test.go checks a model of the protocol.
func (r *Router) twoPhaseCommit(ctx context.Context, cmds []TableCommand, token *command.Txn) (command.Result, error) {
	now, err := r.now()
	if err != nil {
		return command.Result{}, err
	}
	x := newTransaction(command.NewTxnID(now.UnixMilli(), random()), cmds, token)
	if r.crossRegion {
		x.nameOthers()
	}
	res, err := x.prepare(ctx, r)
	if err != nil || res.Err != nil || !res.Applied {
		x.abort(ctx, r)
		if err == nil && res.Err == nil {
			return r.replayResult(ctx, cmds)
		}
		return res, err
	}
	switch decision, err := r.commit(ctx, x); decision {
	case command.Committed:
		// Applications that are tested on one node expect every read to see their writes, and
		// eventually consistent reads ignore locks.
		finished := len(r.catalog.State().Nodes) == 1 && x.finish(ctx, r) == nil
		r.background.run(func(ctx context.Context) { x.cleanUp(ctx, r, finished) })
		return res, nil
	case command.Undecided:
		return command.Result{}, err // the locks name the primary, so others can resolve them
	default:
		x.abort(ctx, r)
		if err != nil {
			return command.Result{}, err
		}
	}
	for i := range res.Results {
		res.Results[i] = command.Result{Err: machine.Conflict()}
	}
	return command.Result{Err: machine.Cancel(res.Results), Results: res.Results}, nil
}

// finishDelay delays finishing the secondaries. The client may write to their partitions
// immediately, and would otherwise wait behind a batch that holds only the cleanup. Across regions
// there is no delay: batches are pipelined, and meeting a lock would cost the client several round trips.
const finishDelay = 2 * time.Millisecond

// releaseDelay delays releasing the commit record. That is not urgent, and would compete
// with the client's next request.
const releaseDelay = time.Second

// cleanUp finishes a committed transaction. Recover completes whatever it leaves undone.
func (x *transaction) cleanUp(ctx context.Context, r *Router, finished bool) {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	if !finished && (!r.crossRegion && !duty.Sleep(ctx, finishDelay) || x.finish(ctx, r) != nil) {
		return
	}
	if duty.Sleep(ctx, releaseDelay) {
		_ = r.executeSteps(ctx, []TableCommand{releaseStep(x.places[x.primary], x.id)})
	}
}

func (x *transaction) finish(ctx context.Context, r *Router) error {
	return r.finish(ctx, machine.Unfinished{ID: x.id, Millis: x.millis, Others: x.secondaries()})
}

// replayResult builds the response to a transaction that was already applied: the item sizes.
func (r *Router) replayResult(ctx context.Context, cmds []TableCommand) (command.Result, error) {
	found, _, err := r.getAll(ctx, tableKeysOf(cmds)) // current sizes, so no snapshot is needed
	if storage.KindOf(err) == storage.Unavailable {   // that would say that nothing was written
		err = storage.Errorf(storage.Ambiguous, "read the items of a committed transaction: %w", err)
	}
	res := command.Result{Results: make([]command.Result, len(found))}
	for i, s := range found {
		res.Results[i] = command.Result{Existed: s.Exists, OldSize: s.Size, NewSize: s.Size, Version: s.Version}
	}
	return res, err
}

func tableKeysOf(cmds []TableCommand) []TableKey {
	keys := make([]TableKey, len(cmds))
	for i, c := range cmds {
		keys[i] = TableKey{Table: c.Table, Key: c.Command.Key}
	}
	return keys
}

func random() (b [8]byte) {
	binary.BigEndian.PutUint64(b[:], rand.Uint64())
	return b
}

// transaction is the coordinator's state for one attempt.
type transaction struct {
	id      command.TxnID
	places  []command.Place
	primary int // index into places
	locks   []TableCommand
	token   command.Txn
	// millis is the latest lock time, and after the commit the commit time.
	millis int64
}

func newTransaction(id command.TxnID, cmds []TableCommand, token *command.Txn) *transaction {
	x := &transaction{id: id, places: placesOf(cmds)}
	if token != nil {
		x.token = *token
	}
	x.primary = Primary(cmds)
	for i, c := range cmds {
		lock := *c.Command
		lock.Txn = &command.Txn{ID: id, Anchor: x.places[x.primary]}
		if i == x.primary {
			lock.Txn.Token, lock.Txn.Digest = x.token.Token, x.token.Digest
		}
		x.locks = append(x.locks, TableCommand{Table: c.Table, Command: &lock})
	}
	return x
}

// nameOthers makes the primary's lock name the secondaries, and theirs the primary and the token. A forced
// recovery from one region may find only some of them.
func (x *transaction) nameOthers() {
	for _, lock := range x.locks {
		lock.Command.Txn.Others, lock.Command.Txn.Token = x.places[x.primary:x.primary+1], x.token.Token
	}
	x.locks[x.primary].Command.Txn.Others = x.secondaries()
}

func placesOf(cmds []TableCommand) []command.Place {
	places := make([]command.Place, len(cmds))
	for i, c := range cmds {
		places[i] = command.Place{Table: c.Table.ID, Key: c.Command.Key}
	}
	return places
}

// Primary returns the index of the command whose item holds the commit record and the idempotency token: the
// first by table and key. A retry with the same items therefore finds the token in any
// order.
func Primary(cmds []TableCommand) (first int) {
	for i, c := range cmds {
		if f := cmds[first]; cmp.Or(cmp.Compare(c.Table.TransactionID(), f.Table.TransactionID()), bytes.Compare(c.Command.Key, f.Command.Key)) < 0 {
			first = i
		}
	}
	return first
}

// secondaries returns all items except the primary.
func (x *transaction) secondaries() []command.Place {
	return slices.Concat(x.places[:x.primary], x.places[x.primary+1:])
}

// prepare runs phase one.
func (x *transaction) prepare(ctx context.Context, r *Router) (command.Result, error) {
	ctx, timer := trace.Enter(ctx, trace.Prepare)
	res, err := x.prepareResult(r.executeAll(ctx, x.locks))
	timer.End(cmp.Or(err, errorOf(&res)))
	return res, err
}

// prepareResult combines the outcomes of phase one. Applied means that all items are locked. If
// the primary knows the token, the transaction was already applied.
func (x *transaction) prepareResult(outcomes []Outcome) (command.Result, error) {
	res := command.Result{Results: make([]command.Result, len(outcomes))}
	canceled, size := false, 0
	for i, out := range outcomes {
		if out.Err != nil {
			return command.Result{}, out.Err
		}
		res.Results[i] = out.Result
		x.millis = max(x.millis, out.Result.Millis)
		if err := out.Result.Err; err != nil {
			canceled = true
			if err.Kind == storage.IdempotentParameterMismatch || err.Kind == storage.Unavailable || err.Kind == storage.StaleRequest ||
				err.Kind == storage.ResourceNotFound || err.Kind == storage.Throttled || err.Kind == storage.ReadOnly {
				return command.Result{}, err
			}
		}
		if x.locks[i].Command.Kind != command.Check {
			size += out.Result.NewSize
		}
	}
	switch {
	case command.Decision(outcomes[x.primary].Result.Seq) == command.Committed:
	case canceled:
		res.Err = machine.Cancel(res.Results)
	default:
		res.Applied = true
		return res, machine.CheckTransactSize(size)
	}
	return res, nil
}

// abort releases the locks. Only the coordinator can commit, so a lock that arrives late
// is released by the next request that encounters it.
func (x *transaction) abort(ctx context.Context, r *Router) {
	steps := make([]TableCommand, len(x.places))
	for i, p := range x.places {
		steps[i] = txnStep(p, command.Finish, command.Txn{ID: x.id, Decision: command.Aborted})
	}
	ctx, timer := trace.Enter(ctx, trace.Abort)
	timer.End(r.executeSteps(ctx, steps))
}

// commit commits a fully locked transaction and returns the decision. Another node may have
// aborted it after a timeout.
func (r *Router) commit(ctx context.Context, x *transaction) (decision command.Decision, err error) {
	ctx, timer := trace.Enter(ctx, trace.Decide)
	defer func() {
		if err == nil && decision != command.Committed {
			timer.End(trace.Failure("aborted"))
		} else {
			timer.End(err)
		}
	}()
	step := txnStep(x.places[x.primary], command.Commit, command.Txn{ID: x.id, Millis: x.millis, Others: x.secondaries(), Token: x.token.Token, Digest: x.token.Digest})
	out := r.executeAll(ctx, []TableCommand{step})[0]
	if out.Err == nil {
		x.millis = out.Result.Millis
		return command.Decision(out.Result.Seq), refusalOf(&out)
	}
	// The commit may be applied, lost or still in flight. Force a decision at the primary.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	asked := r.executeAll(ctx, []TableCommand{txnStep(x.places[x.primary], command.Resolve, command.Txn{ID: x.id, Force: true})})[0]
	if asked.Err != nil || refusalOf(&asked) != nil {
		return command.Undecided, storage.Errorf(storage.Ambiguous, "the transaction's outcome is not known: %w", out.Err)
	}
	x.millis = asked.Result.Millis
	return command.Decision(asked.Result.Seq), nil
}
