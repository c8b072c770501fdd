package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// strongRenewEvery is shorter than renewEvery because the clients of all regions share items.
const strongRenewEvery = 5 * time.Second

// strongTraffic is the clients of the strong table. All regions record into one history.
type strongTraffic struct {
	*Traffic
	journal *traffic.Journal
	probes  int
}

func newStrongTraffic(w *World) *strongTraffic {
	return &strongTraffic{Traffic: NewTraffic(w), journal: &traffic.Journal{
		Linear: check.NewHistory(),
		Owns:   func(traffic.Key) bool { return true },
		Shares: func(traffic.Key) bool { return false },
	}}
}

// start runs clients in every region with a replica until ctx ends.
func (t *strongTraffic) start(ctx context.Context, p Plan) {
	for i, r := range t.world.replicas() {
		for c := range p.Clients + p.Diarists {
			id := i*100 + c
			script := traffic.NewScript(p.Seed, id, p.Pause,
				traffic.Target{Table: Accounts, Names: []string{"x", "y"}, Renew: strongRenewEvery, Shares: traffic.Registers},
				traffic.Target{Table: Accounts, Names: []string{"n"}, Renew: strongRenewEvery, Shares: traffic.Counters},
			)
			t.running.Go(func() {
				for t.rest(ctx, script.Pause()) {
					t.step(ctx, r, id, script, c >= p.Clients)
				}
			})
		}
	}
}

// step carries out a client's next operation.
func (t *strongTraffic) step(ctx context.Context, r *Region, id int, script *traffic.Script, diarist bool) {
	op, paged := script.Next(time.Since(t.begin)), script.Choose(4) == 0
	ctx, cancel := context.WithTimeout(ctx, script.Patience())
	defer cancel()
	p, ok := r.Nodes[script.Choose(len(r.Nodes))].Up()
	switch {
	case !ok:
	case diarist:
		t.count(t.insert(ctx, p, op.Tag))
	default:
		a := t.journal.Do(ctx, Store{process: p, paged: paged}, id, op)
		script.Learn(op, a)
		t.count(a.Outcome)
	}
}

// insert increments a new item, so that both a lost and a repeated write show at the end.
func (t *strongTraffic) insert(ctx context.Context, p *Process, name string) check.Outcome {
	key := traffic.Key{Table: Accounts, Name: name}
	t.Kept.Try(key.String(), 1)
	a := Store{process: p}.Do(ctx, traffic.Operation{Key: key, Kind: check.Add, Tag: name})
	if a.Outcome == check.Done {
		t.Kept.Ack(key.String(), 1)
	}
	return a.Outcome
}

// awaitWrites waits until every node of some regions has acknowledged a write.
func (t *strongTraffic) awaitWrites(ctx context.Context, regions []*Region) error {
	for _, r := range regions {
		for _, n := range r.inService() {
			if err := t.world.eventually(ctx, func(ctx context.Context) error {
				t.probes++
				if p, ok := n.Up(); !ok || t.insert(ctx, p, fmt.Sprint("probe.", t.probes)) != check.Done {
					return fmt.Errorf("%s accepts no write to the strong table", n.host)
				}
				return nil
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// doStrong carries out an operation on the strong table, through the store that the API uses.
func (s Store) doStrong(ctx context.Context, op traffic.Operation) traffic.Answer {
	store, w := s.process.items(), s.process.node.region.world
	t, err := s.process.lookup(Accounts)
	if err != nil {
		return s.failed(op, err)
	}
	if t.Strong == nil && !w.weakened.Load() {
		return traffic.Answer{Outcome: check.Refused} // only an empty table can be converted
	}
	attributes := keyOf(&t.Table, op.Key.Name)
	key, err := t.EncodeKey(attributes)
	if err != nil {
		return s.failed(op, err)
	}
	if op.Kind == check.Read {
		found, err := s.readStrong(ctx, t, key, !op.Weak)
		if err != nil {
			return s.failed(op, err)
		}
		return s.shown(op, layout.Record{Item: found})
	}
	op.Tag = traceable(op.Tag)
	cmd, err := commandOf(op, key, attributes)
	if err == nil && cmd.Kind == command.Delete {
		// The condition always holds. It puts the tag into the log entry.
		cmd.Condition, err = expr.ParseCondition("NOT mark = :mark", &expr.Bindings{Values: map[string]item.Value{":mark": item.String(op.Tag)}})
	}
	if err != nil {
		return s.failed(op, err)
	}
	result, err := store.Execute(ctx, t, cmd)
	if err != nil {
		return s.failed(op, err)
	}
	if result.Err == nil && !w.weakened.Load() && !w.encrypted && s.process.ctx.Err() == nil {
		w.durability.acknowledged(s.process.node, op.Tag)
	}
	return s.done(op, result)
}

func (s Store) readStrong(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (item.Encoded, error) {
	store := s.process.items()
	if !s.paged {
		return store.Get(ctx, t, key, consistent)
	}
	page, err := store.Page(ctx, t, machine.PageRequest{Lo: key, Hi: append(key[:len(key):len(key)], 0), WithTombstones: true}, consistent)
	if err != nil || len(page.Stored) == 0 {
		return nil, err
	}
	return page.Stored[0].Item, nil
}
