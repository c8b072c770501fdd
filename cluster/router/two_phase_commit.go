package router

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// finishFor bounds how long a coordinator tries to end its transaction. Then the leaders of
// the partitions do.
const finishFor = 10 * time.Second

// attempt is one attempt at a transaction over several partitions, in two phases. Each item
// is locked by a command that evaluates what is to be done, and keeps the result. Once all are,
// the transaction is committed at one of them, its anchor. That is the moment when it
// happens: it is answered then, and the other items follow. protocol_test.go has a model of it.
func (r *Router) attempt(ctx context.Context, cmds []TableCommand, token *command.Txn) (command.Result, error) {
	now, err := r.now()
	if err != nil {
		return command.Result{}, err
	}
	x := newTransaction(command.NewTxnID(now.UnixMilli(), random()), cmds, token)
	res, err := x.verdict(r.executeAll(ctx, x.locks))
	if err != nil || res.Err != nil || !res.Applied {
		x.abandon(ctx, r)
		if err == nil && res.Err == nil {
			return r.measure(ctx, cmds)
		}
		return res, err
	}
	switch decision, err := r.commit(ctx, x); decision {
	case command.Committed:
		r.background.run(func(ctx context.Context) { x.end(ctx, r) })
		return res, nil
	case command.Undecided:
		return command.Result{}, err // its locks tell whoever meets them where to ask
	default:
		x.abandon(ctx, r)
		if err != nil {
			return command.Result{}, err
		}
	}
	for i := range res.Results {
		res.Results[i] = command.Result{Err: machine.Conflict()}
	}
	return command.Result{Err: machine.Cancel(res.Results), Results: res.Results}, nil
}

// finishAfter is when the other items of a transaction follow. Its client may want their
// partitions at once, and would wait for a batch with nothing but this.
const finishAfter = 2 * time.Millisecond

// forgetAfter is when the anchor is told that all others have finished. There is no hurry, and
// who has just been answered may want the partition.
const forgetAfter = time.Second

// end finishes a committed transaction. What it does not come to, Recover does.
func (x *transaction) end(ctx context.Context, r *Router) {
	ctx, cancel := context.WithTimeout(ctx, finishFor)
	defer cancel()
	if !pause(ctx, finishAfter) || r.finish(ctx, x.id, x.others()) != nil {
		return
	}
	if pause(ctx, forgetAfter) {
		_ = r.forget(ctx, x.places[x.anchor], x.id)
	}
}

// measure is the answer to a transaction that was carried out before: the items' sizes.
func (r *Router) measure(ctx context.Context, cmds []TableCommand) (command.Result, error) {
	keys := make([]TableKey, len(cmds))
	for i, c := range cmds {
		keys[i] = TableKey{Table: c.Table, Key: c.Command.Key}
	}
	found, _, err := r.getAll(ctx, keys) // at one moment or not: it is what they have come to since
	res := command.Result{Results: make([]command.Result, len(found))}
	for i, s := range found {
		res.Results[i] = command.Result{Existed: s.Exists, OldSize: s.Size, NewSize: s.Size, Version: s.Version}
	}
	return res, err
}

func random() (b [8]byte) {
	binary.BigEndian.PutUint64(b[:], rand.Uint64())
	return b
}

// transaction is an attempt under way.
type transaction struct {
	id     command.TxnID
	places []command.Place
	anchor int // which of places
	locks  []TableCommand
	token  command.Txn
}

func newTransaction(id command.TxnID, cmds []TableCommand, token *command.Txn) *transaction {
	x := &transaction{id: id}
	if token != nil {
		x.token = *token
	}
	for _, c := range cmds {
		x.places = append(x.places, command.Place{Table: c.Table.ID, Key: c.Command.Key})
	}
	x.anchor = anchorOf(x.places)
	for i, c := range cmds {
		lock := *c.Command
		lock.Txn = &command.Txn{ID: id, Anchor: x.places[x.anchor]}
		if i == x.anchor {
			lock.Txn.Token, lock.Txn.Digest = x.token.Token, x.token.Digest
		}
		x.locks = append(x.locks, TableCommand{Table: c.Table, Command: &lock})
	}
	return x
}

// anchorOf chooses the item where a transaction is decided, and where its token is remembered:
// the first in the order of tables and keys. So a token that comes again with the same items is
// known, in whichever order they are.
func anchorOf(places []command.Place) (first int) {
	for i, p := range places {
		if f := places[first]; cmp.Or(cmp.Compare(p.Table, f.Table), bytes.Compare(p.Key, f.Key)) < 0 {
			first = i
		}
	}
	return first
}

// others is all items but the anchor.
func (x *transaction) others() []command.Place {
	return slices.Concat(x.places[:x.anchor], x.places[x.anchor+1:])
}

// verdict is what becomes of a transaction after all items were asked for: Applied says that
// all are locked. If its token is known, it has been carried out before.
func (x *transaction) verdict(outcomes []Outcome) (command.Result, error) {
	res := command.Result{Results: make([]command.Result, len(outcomes))}
	canceled, size := false, 0
	for i, out := range outcomes {
		if out.Err != nil {
			return command.Result{}, out.Err
		}
		res.Results[i] = out.Result
		if err := out.Result.Err; err != nil {
			canceled = true
			if err.Kind == storage.IdempotentParameterMismatch || err.Kind == storage.Unavailable || err.Kind == storage.StaleRequest ||
				err.Kind == storage.ResourceNotFound {
				return command.Result{}, err
			}
		}
		if x.locks[i].Command.Kind != command.Check {
			size += out.Result.NewSize
		}
	}
	switch {
	case command.Decision(outcomes[x.anchor].Result.Seq) == command.Committed:
	case canceled:
		res.Err = machine.Cancel(res.Results)
	default:
		res.Applied = true
		return res, machine.CheckTransactSize(size)
	}
	return res, nil
}

// abandon releases what was locked. Nobody else can commit the transaction, and what is locked
// later is released by whoever meets it.
func (x *transaction) abandon(ctx context.Context, r *Router) {
	steps := make([]TableCommand, len(x.places))
	for i, p := range x.places {
		steps[i] = at(p, command.Finish, command.Txn{ID: x.id, Decision: command.Aborted})
	}
	_ = r.all(ctx, steps)
}

// commit decides a transaction whose items are all locked, and returns what was decided:
// somebody may have aborted it, because it took too long.
func (r *Router) commit(ctx context.Context, x *transaction) (command.Decision, error) {
	step := at(x.places[x.anchor], command.Commit, command.Txn{ID: x.id, Others: x.others(), Token: x.token.Token, Digest: x.token.Digest})
	out := r.executeAll(ctx, []TableCommand{step})[0]
	if out.Err == nil {
		return command.Decision(out.Result.Seq), refusalOf(&out)
	}
	// It may have been carried out or not, or be so yet, unless the anchor says what holds.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishFor)
	defer cancel()
	asked := r.executeAll(ctx, []TableCommand{at(x.places[x.anchor], command.Resolve, command.Txn{ID: x.id, Force: true})})[0]
	if asked.Err != nil || refusalOf(&asked) != nil {
		return command.Undecided, storage.Errorf(storage.Ambiguous, "the transaction's outcome is not known: %w", out.Err)
	}
	return command.Decision(asked.Result.Seq), nil
}
