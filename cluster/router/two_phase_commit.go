package router

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// finishTimeout bounds a coordinator's attempt to finish its transaction. Partition leaders
// take over after that.
const finishTimeout = 10 * time.Second

// twoPhaseCommit makes one attempt at a multi-partition transaction. Phase one locks each item
// with a command that evaluates the operation and stores its result. Phase two commits at
// one item, the primary (Txn.Primary). That is the commit point: the client gets its
// response, and the secondaries are finished in the background.
// two_phase_commit_model_test.go checks a model of the protocol.
func (r *Router) twoPhaseCommit(ctx context.Context, q *request) (command.Result, error) {
	if q.ticket == nil {
		r.enqueue(ctx, q)
	}
	x, err := r.begin(q.cmds, q.token)
	if err != nil {
		return command.Result{}, err
	}
	if r.crossRegion {
		x.nameOthers()
	}
	claimed := q.claim.start(ctx)
	res, err := x.prepare(ctx, r, q.order)
	q.answered = time.Now()
	if unclaimed := claimed(err == nil && !x.replayed()); unclaimed != nil {
		x.abort(ctx, r)
		return r.replayUnclaimed(ctx, q, unclaimed)
	}
	x.token.Claim = q.claim.id()
	if refused := x.refused(); refused != nil {
		r.queues.leave(q.ticket, refused...)
	}
	switch met, _ := conflictsOf(q.cmds, &res); {
	case x.replayed():
		x.abort(ctx, r)
		return r.replayResult(ctx, q.cmds)
	case storage.KindOf(errorOf(&res)) == storage.TransactionCanceled && met == nil && q.token != nil:
		res.Seq = uint64(x.abortAndCancel(ctx, r))
		return res, nil
	case err != nil || res.Err != nil:
		x.abort(ctx, r)
		return res, err
	}
	if r.crossRegion {
		// Batches are pipelined, so the next transaction's lock can follow this commit before it is acknowledged.
		defer time.AfterFunc(x.stepTime/handoverDivisor, func() { r.queues.leave(q.ticket) }).Stop()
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

// handoverDivisor gives the part of a round trip for which an item stays free between two transactions of one
// node. Other nodes, reads and plain writes get the item in that gap.
const handoverDivisor = 4

// enqueue waits for this node's earlier transactions on the same items. After a timeout it competes with them.
func (r *Router) enqueue(ctx context.Context, q *request) {
	q.order = newLockOrder(q.cmds)
	if q.ticket, _ = r.queues.enter(ctx, commandsAt(q.cmds, q.order.sorted), r.queueTimeout()); q.ticket.contended >= 0 {
		q.order.contended[q.order.sorted[q.ticket.contended]] = true
	}
}

func (r *Router) queueTimeout() time.Duration {
	if r.crossRegion {
		return crossRegionConflictTimeout
	}
	return conflictTimeout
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
	if !finished && (!r.crossRegion && !loop.Sleep(ctx, finishDelay) || x.finish(ctx, r) != nil) {
		return
	}
	if loop.Sleep(ctx, releaseDelay) {
		_ = r.executeSteps(ctx, []TableCommand{releaseStep(x.places[x.primary], x.id)})
	}
}

func (x *transaction) finish(ctx context.Context, r *Router) error {
	return r.finish(ctx, machine.Unfinished{ID: x.id, Millis: x.millis, Others: x.secondaries()})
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
	places  []command.ItemRef
	primary int // index into places
	locks   []TableCommand
	token   command.Txn
	// millis is the latest lock time, and after the commit the commit time.
	millis int64
	// outcomes has the last outcome of each lock command. mayHold is set if it was sent, and met no other lock.
	outcomes []Outcome
	mayHold  []bool
	// stepTime is how long the last lock commands took.
	stepTime time.Duration
}

// begin starts an attempt.
func (r *Router) begin(cmds []TableCommand, token *command.Txn) (*transaction, error) {
	now, err := r.now()
	if err != nil {
		return nil, err
	}
	id := command.NewTxnID(now.UnixMilli(), random())
	if token != nil {
		id = id.WithToken(token.Token)
	}
	return newTransaction(id, cmds, token), nil
}

func newTransaction(id command.TxnID, cmds []TableCommand, token *command.Txn) *transaction {
	x := &transaction{id: id, places: placesOf(cmds), outcomes: make([]Outcome, len(cmds)), mayHold: make([]bool, len(cmds))}
	if token != nil {
		x.token = *token
	}
	x.primary = Primary(cmds)
	for i, c := range cmds {
		lock := *c.Command
		lock.Txn = &command.Txn{ID: id, Primary: x.places[x.primary]}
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

func placeOf(c TableCommand) command.ItemRef {
	return command.ItemRef{Table: c.Table.ID, Key: c.Command.Key}
}

func placesOf(cmds []TableCommand) []command.ItemRef {
	places := make([]command.ItemRef, len(cmds))
	for i, c := range cmds {
		places[i] = placeOf(c)
	}
	return places
}

// Primary returns the index of the command whose item holds the commit record and the idempotency token: the
// first by table and key. A retry with the same items therefore finds the token in any
// order.
func Primary(cmds []TableCommand) (first int) {
	for i, c := range cmds {
		if compareItems(c, cmds[first]) < 0 {
			first = i
		}
	}
	return first
}

func compareItems(a, b TableCommand) int {
	return cmp.Or(cmp.Compare(a.Table.TransactionID(), b.Table.TransactionID()), bytes.Compare(a.Command.Key, b.Command.Key))
}

// secondaries returns all items except the primary.
func (x *transaction) secondaries() []command.ItemRef {
	return slices.Concat(x.places[:x.primary], x.places[x.primary+1:])
}

// abort releases the locks. Only the coordinator can commit, so a lock that arrives late
// is released by the next request that encounters it. The outcomes begin with those of steps.
func (x *transaction) abort(ctx context.Context, r *Router, steps ...TableCommand) []Outcome {
	for i, p := range x.places {
		if x.mayHold[i] {
			steps = append(steps, txnStep(p, command.Finish, command.Txn{ID: x.id, Decision: command.Aborted}))
		}
	}
	if len(steps) == 0 {
		return nil
	}
	if ctx.Err() != nil { // the client has gone, and its retry would meet the locks
		r.background.run(func(ctx context.Context) { r.executeAll(ctx, steps) })
		return slices.Repeat([]Outcome{{Err: ctx.Err()}}, len(steps))
	}
	ctx, timer := trace.Enter(ctx, trace.Abort)
	outcomes := r.executeAll(ctx, steps)
	timer.End(firstError(outcomes))
	return outcomes
}

// abortAndCancel also cancels the token, in the same round trip. It returns Aborted if that has succeeded.
func (x *transaction) abortAndCancel(ctx context.Context, r *Router) command.Decision {
	cancel := txnStep(x.places[x.primary], command.CancelToken, command.Txn{ID: x.id, Token: x.token.Token, Digest: x.token.Digest})
	return command.Decision(x.abort(ctx, r, cancel)[0].Result.Seq)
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
	step := txnStep(x.places[x.primary], command.Commit, command.Txn{ID: x.id, Millis: x.millis, Others: x.secondaries(),
		Token: x.token.Token, Digest: x.token.Digest, Claim: x.token.Claim})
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
