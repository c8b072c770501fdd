package sim_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
)

// bank holds accounts in two tables of a region, each with several partitions. Transactions transfer money between
// them, and the total must never change.
type bank struct {
	region *sim.Region
	mu     sync.Mutex
	moved  int
	read   int
	wrong  []error
}

const accounts, deposit = 8, 100

// up returns a running node of a region, waiting briefly for one if necessary.
func up(ctx context.Context, r *sim.Region, random *rand.Rand) *sim.Process {
	for ctx.Err() == nil {
		if p, ok := r.Nodes[random.IntN(len(r.Nodes))].Up(); ok {
			return p
		}
		time.Sleep(50 * time.Millisecond)
	}
	return nil
}

// account locates an account's item through a node. Every other account is in the orders table, which is replicated
// to other regions.
func account(p *sim.Process, i int) (router.TableKey, item.Item, error) {
	name := sim.Ledger
	it := item.NewItem(item.Attribute{Name: "id", Value: item.String(fmt.Sprint("account ", i))})
	if i%2 == 0 {
		name, it = sim.Orders, it.With("line", item.Num(item.NumberFromInt(0)))
	}
	t, err := p.Node.Router().Lookup(name)
	if err != nil {
		return router.TableKey{}, it, err
	}
	key, err := t.EncodeKey(it)
	return router.TableKey{Table: t, Key: key}, it, err
}

// change returns the command that adds an amount to an account, on condition that it is not overdrawn.
func change(p *sim.Process, i, by int) (router.TableCommand, error) {
	at, key, err := account(p, i)
	if err != nil {
		return router.TableCommand{}, err
	}
	values := &expr.Bindings{Values: map[string]item.Value{
		":by": item.Num(item.NumberFromInt(int64(by))), ":least": item.Num(item.NumberFromInt(int64(-by)))}}
	cmd := &command.Command{Kind: command.Update, Key: at.Key, Item: item.Encode(key)}
	if cmd.Update, err = expr.ParseUpdate("ADD cents :by", values); err == nil && by < 0 {
		cmd.Condition, err = expr.ParseCondition("cents >= :least", values)
	}
	return router.TableCommand{Table: at.Table, Command: cmd}, err
}

// open gives every account its deposit.
func (b *bank) open(ctx context.Context) error {
	p := up(ctx, b.region, rand.New(rand.NewPCG(1, 1)))
	for i := range accounts {
		c, err := change(p, i, deposit)
		if err != nil {
			return err
		}
		if res, err := p.Node.Router().Execute(ctx, c.Table, c.Command); err != nil || res.Err != nil {
			return errors.Join(err, fmt.Errorf("open account %d: %v", i, res.Err))
		}
	}
	return nil
}

// teller moves money, and looks at all accounts now and then.
func (b *bank) teller(ctx context.Context, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 2))
	for ctx.Err() == nil {
		time.Sleep(time.Duration(random.IntN(60)) * time.Millisecond)
		p := up(ctx, b.region, random)
		if p == nil {
			return
		}
		from, to, n := random.IntN(accounts), random.IntN(accounts-1), 1+random.IntN(30)
		if to >= from {
			to++
		}
		take, err := change(p, from, -n)
		if err != nil {
			continue
		}
		give, err := change(p, to, n)
		if err != nil {
			continue
		}
		res, err := p.Node.Router().Transact(ctx, []router.TableCommand{take, give}, nil)
		b.mu.Lock()
		if err == nil && res.Err == nil {
			b.moved++
		}
		b.mu.Unlock()
		if random.IntN(3) == 0 {
			_ = b.count(ctx, p)
		}
	}
}

// count adds up all accounts as they are at one moment.
func (b *bank) count(ctx context.Context, p *sim.Process) error {
	var keys []router.TableKey
	for i := range accounts {
		k, _, err := account(p, i)
		if err != nil {
			return err
		}
		keys = append(keys, k)
	}
	found, err := p.Node.Router().GetAll(ctx, keys)
	if err != nil {
		return err
	}
	total := int64(0)
	for _, s := range found {
		v, _, err := s.Item.Attribute("cents")
		if err != nil {
			return err
		}
		n, _ := v.Number().Int64()
		total += n
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.read++
	if total != accounts*deposit {
		b.wrong = append(b.wrong, fmt.Errorf("the accounts hold %d", total))
	}
	return nil
}

// turmoil kills, isolates and deposes the nodes of the first region, one after the other. At the end, all are
// running.
func turmoil(ctx context.Context, w *sim.World) error {
	for _, e := range []sim.Event{
		{Kind: sim.Kill}, {Kind: sim.Boot}, {Kind: sim.CutNode, Node: 1}, {Kind: sim.HealNodes}, {Kind: sim.KillLeader, Node: 1}, {Kind: sim.BootAll},
		{Kind: sim.Handover, Node: 2}, {Kind: sim.PowerLoss, Node: 2}, {Kind: sim.Boot, Node: 2},
	} {
		time.Sleep(2500 * time.Millisecond)
		if err := w.Apply(ctx, e); err != nil {
			return err
		}
	}
	time.Sleep(3 * time.Second)
	return nil
}

// TestMoneyStaysTheSame kills, isolates and deposes nodes during transactions across tables and partitions. No
// transaction may be partly visible, or stay unfinished.
func TestMoneyStaysTheSame(t *testing.T) {
	t.Parallel()
	plan := calm(26 * time.Second) // as long as the turmoil
	plan.Regions, plan.Shared, plan.Partitions, plan.Pause = 2, 2, 3, 200*time.Millisecond
	plan.Clients, plan.Diarists = 1, 0
	b := new(bank)
	story := func(ctx context.Context, w *sim.World) error {
		b.region = w.Regions[0]
		if err := b.open(ctx); err != nil {
			return err
		}
		working, stop := context.WithCancel(ctx)
		defer stop()
		var tellers sync.WaitGroup
		for i := range uint64(6) {
			tellers.Go(func() { b.teller(working, i) })
		}
		if err := turmoil(ctx, w); err != nil {
			return err
		}
		stop()
		tellers.Wait()
		return b.close(ctx, w)
	}
	rec := run(t, plan, sim.Twist{Story: story})
	if err := errors.Join(rec.Err, rec.Peers, rec.Converged()); err != nil {
		explain(t, rec, err)
	}
	t.Logf("money was moved %d times, and counted %d times", b.moved, b.read)
	if err := errors.Join(b.wrong...); err != nil || b.moved < 100 || b.read < 50 {
		t.Errorf("moved %d times, counted %d times: %v", b.moved, b.read, err)
	}
}

// ended waits until no transaction is under way in a region.
func ended(ctx context.Context, w *sim.World, r *sim.Region) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err := w.Await(ctx, 100*time.Millisecond, func() bool {
		for _, n := range r.Nodes {
			p, ok := n.Up()
			if !ok {
				return false
			}
			for _, g := range p.Node.Host().Groups() {
				if g.Machine().Locked() {
					return false
				}
			}
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("transactions that do not end: %w", err)
	}
	return nil
}

// close waits until no transaction is under way, and counts at every node.
func (b *bank) close(ctx context.Context, w *sim.World) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := ended(ctx, w, b.region)
	for _, n := range b.region.Nodes {
		if p, ok := n.Up(); ok {
			err = errors.Join(err, b.count(ctx, p))
		}
	}
	return err
}
