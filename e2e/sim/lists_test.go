package sim_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// library holds lists of numbers in the accounts' items. Clients append to them with transactions and single
// updates, while others read them.
type library struct {
	region *sim.Region
	book   *check.TxnHistory
	last   atomic.Int64
	// repeated counts transactions that were sent again and had been carried out.
	repeated atomic.Int64
}

// reader is a client, and how long it believes the lists to be.
type reader struct {
	*library
	id     int
	random *rand.Rand
	length [accounts]int
	tokens int
}

// visit is what a transaction does to a list, as a command of a node.
func visit(p *sim.Process, v check.ListAccess) (router.TableCommand, error) {
	var i int
	if _, err := fmt.Sscanf(v.List, "list %d", &i); err != nil {
		return router.TableCommand{}, err
	}
	at, key, err := account(p, i)
	if err != nil {
		return router.TableCommand{}, err
	}
	values := &expr.Bindings{Values: map[string]item.Value{
		":none": item.List(nil), ":n": item.List([]item.Value{item.Num(item.NumberFromInt(int64(v.Append)))}),
		":length": item.Num(item.NumberFromInt(int64(v.Length))),
	}}
	cmd := &command.Command{Kind: command.Check, Key: at.Key}
	if v.Append != 0 {
		cmd.Kind, cmd.Item = command.Update, item.Encode(key)
		cmd.Update, err = expr.ParseUpdate("SET numbers = list_append(if_not_exists(numbers, :none), :n)", values)
	}
	if v.Saw && err == nil {
		text := "size(numbers) = :length"
		if v.Length == 0 {
			text = "attribute_not_exists(numbers)"
		}
		cmd.Condition, err = expr.ParseCondition(text, values)
	}
	return router.TableCommand{Table: at.Table, Command: cmd}, err
}

// outcomeOf returns what a client can conclude from a response. A retried request may have been applied even if the
// retry is refused.
func outcomeOf(ctx context.Context, err error, refused *storage.Error, sent int) check.Outcome {
	switch {
	case err == nil && refused == nil:
		return check.Done
	case sent > 0 || ctx.Err() != nil || storage.KindOf(err) == storage.Ambiguous:
		return check.Unknown
	}
	return check.Refused
}

// draw chooses some lists, and what to do with them.
func (r *reader) draw(most int) []check.ListAccess {
	visits := make([]check.ListAccess, 1+r.random.IntN(most))
	for i, list := range r.random.Perm(accounts)[:len(visits)] {
		v := check.ListAccess{List: fmt.Sprint("list ", list)}
		if kind := r.random.IntN(4); kind > 0 {
			v.Append = int(r.last.Add(1))
			v.Saw = kind == 1
		} else {
			v.Saw = true
		}
		if v.Saw {
			v.Length = r.length[list]
		}
		visits[i] = v
	}
	return visits
}

// write executes a transaction. While the outcome is unknown, it retries with the same token at any node. It
// sometimes does so even after a known outcome.
func (r *reader) write(ctx context.Context, t *check.Transaction) {
	t.Accesses = r.draw(4)
	r.tokens++
	token := &command.Txn{Token: fmt.Appendf(nil, "%d-%d", r.id, r.tokens), Digest: []byte("the same")}
	for sent := range 20 {
		if t.Outcome = r.send(ctx, t.Accesses, token, sent); t.Outcome != check.Unknown || ctx.Err() != nil {
			break
		}
	}
	if t.Outcome == check.Done && r.random.IntN(8) == 0 {
		r.send(ctx, t.Accesses, token, 1)
	}
}

func (r *reader) send(ctx context.Context, visits []check.ListAccess, token *command.Txn, sent int) check.Outcome {
	p := up(ctx, r.region, r.random)
	if p == nil {
		return outcomeOf(ctx, ctx.Err(), nil, sent)
	}
	cmds := make([]router.TableCommand, len(visits))
	for i, v := range visits {
		var err error
		if cmds[i], err = visit(p, v); err != nil {
			return outcomeOf(ctx, err, nil, sent)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(100+r.random.IntN(3000))*time.Millisecond)
	defer cancel()
	res, err := p.Node.Router().Transact(ctx, cmds, token)
	if err == nil && res.Err == nil && !res.Applied {
		r.repeated.Add(1)
	}
	return outcomeOf(ctx, err, res.Err, sent)
}

// add appends to one list, by an update of its own.
func (r *reader) add(ctx context.Context, t *check.Transaction) {
	t.Accesses = r.draw(1)
	t.Outcome = check.Refused
	p := up(ctx, r.region, r.random)
	if p == nil || t.Accesses[0].Append == 0 {
		return
	}
	c, err := visit(p, t.Accesses[0])
	if err != nil {
		return
	}
	res, err := p.Node.Router().Execute(ctx, c.Table, c.Command)
	t.Outcome = outcomeOf(ctx, err, res.Err, 0)
}

// read reads some lists at one moment.
func (r *reader) read(ctx context.Context, t *check.Transaction, lists []int) {
	t.Outcome = check.Unknown
	p := up(ctx, r.region, r.random)
	if p == nil {
		return
	}
	keys := make([]router.TableKey, len(lists))
	for i, list := range lists {
		var err error
		if keys[i], _, err = account(p, list); err != nil {
			return
		}
	}
	var found []layout.Record
	var err error
	if len(keys) == 1 {
		found = make([]layout.Record, 1)
		found[0], err = p.Node.Router().Stored(ctx, keys[0].Table, keys[0].Key, true)
	} else {
		found, err = p.Node.Router().GetAll(ctx, keys)
	}
	if err != nil {
		return
	}
	t.Outcome = check.Done
	for i, list := range lists {
		v := check.ListAccess{List: fmt.Sprint("list ", list), Saw: true, Seen: []int{}}
		if found[i].Exists {
			numbers, _, err := found[i].Item.Attribute("numbers")
			if err != nil {
				panic(err)
			}
			for _, n := range numbers.Elems() {
				number, _ := n.Number().Int64()
				v.Seen = append(v.Seen, int(number))
			}
		}
		v.Length = len(v.Seen)
		r.length[list] = v.Length
		t.Accesses = append(t.Accesses, v)
	}
}

// work does one thing after the other, until ctx ends.
func (r *reader) work(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(r.random.IntN(60)) * time.Millisecond)
		r.book.Do(r.id, func(t *check.Transaction) {
			switch r.random.IntN(5) {
			case 0, 1:
				r.write(ctx, t)
			case 2:
				r.add(ctx, t)
			default:
				r.read(ctx, t, r.random.Perm(accounts)[:1+r.random.IntN(accounts)])
			}
		})
	}
}

// listen has clients work while nodes are killed, and returns what they saw.
func listen(t *testing.T, faults node.Faults) (*library, []check.Transaction) {
	plan := calm(26 * time.Second) // as long as the turmoil
	plan.Regions, plan.Shared = 2, 2
	plan.Partitions, plan.Clients, plan.Diarists = 3, 1, 0
	l := new(library)
	story := func(ctx context.Context, w *sim.World) error {
		l.region, l.book = w.Regions[0], check.NewTxnHistory()
		working, stop := context.WithCancel(ctx)
		defer stop()
		var clients sync.WaitGroup
		for i := range 8 {
			r := &reader{library: l, id: i, random: rand.New(rand.NewPCG(uint64(i), 3))}
			clients.Go(func() { r.work(working) })
		}
		if err := turmoil(ctx, w); err != nil {
			return err
		}
		stop()
		clients.Wait()
		if err := ended(ctx, w, l.region); err != nil {
			return err
		}
		last := &reader{library: l, id: -1, random: rand.New(rand.NewPCG(0, 4))}
		l.book.Do(last.id, func(t *check.Transaction) { last.read(ctx, t, last.random.Perm(accounts)) })
		return nil
	}
	twist := sim.Twist{Story: story}
	if faults != (node.Faults{}) {
		twist.Faults = map[string]node.Faults{"amber": faults}
	}
	rec := run(t, plan, twist)
	if err := errors.Join(rec.Err, rec.Peers, rec.Converged()); err != nil {
		explain(t, rec, err)
	}
	return l, l.book.Transactions()
}

// TestTransactionsAreSerializable appends to lists and reads them while nodes fail. A transaction with an unknown
// outcome is retried with its token, and must be applied once.
func TestTransactionsAreSerializable(t *testing.T) {
	t.Parallel()
	l, history := listen(t, node.Faults{})
	if err := check.Serializable(history); err != nil {
		t.Error(err)
	}
	done, unknown := 0, 0
	for _, x := range history {
		switch x.Outcome {
		case check.Done:
			done++
		case check.Unknown:
			unknown++
		}
	}
	t.Logf("%d transactions done, %d unknown, %d that were sent again had been carried out", done, unknown, l.repeated.Load())
	if last := history[len(history)-1]; done < 500 || l.repeated.Load() < 10 || last.Outcome != check.Done {
		t.Errorf("too little has happened; the last: %v", last)
	}
}

// TestTornReadsAreNoticed is the negative control.
func TestTornReadsAreNoticed(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	_, history := listen(t, node.Faults{ReadOnce: true})
	if err := check.Serializable(history); err == nil || !strings.Contains(err.Error(), "did not see") {
		t.Errorf("nobody notices: %v", err)
	}
}
