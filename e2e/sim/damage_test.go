package sim_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/noise"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/storage/command"
)

// TestCheckersNoticeDamage damages the SSTable that holds the deletions and new versions of items.
func TestCheckersNoticeDamage(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	const items = 400
	story := func(ctx context.Context, w *sim.World) error {
		amber := w.Regions[0]
		for _, kind := range []command.Kind{command.Put, command.Delete} {
			if err := errors.Join(eachWith(ctx, amber, kind, 0, items, incompressible), eachWith(ctx, amber, command.Put, items, 2*items, incompressible)); err != nil {
				return err
			}
			time.Sleep(time.Second)
			if err := errors.Join(amber.Nodes[1].Stop(true), w.Calm(ctx)); err != nil {
				return err
			}
		}
		return w.Apply(ctx, sim.Event{Kind: sim.DamageFile, Node: 1,
			Damage: fault.Damage{File: "SSTable data", Kind: "bit flip", State: "running", Extra: 10}})
	}
	// The other checkers would object to items that no client has written.
	with := func(faults node.Faults) (*sim.Record, error) {
		rec := run(t, small(time.Second), sim.Twist{Story: story, Faults: map[string]node.Faults{"amber": faults}})
		return rec, errors.Join(rec.Err, rec.Peers, rec.Converged())
	}
	if rec, err := with(node.Faults{}); err != nil || rec.DamageFound != 1 {
		explain(t, rec, err)
		t.Errorf("%d findings with the protection, want 1", rec.DamageFound)
	}
	rec, err := with(node.Faults{IgnoreDamage: true})
	if violation := (*check.Violation)(nil); !errors.As(err, &violation) {
		explain(t, rec, err)
		t.Errorf("no violation without the protection: %v", err)
	}
}

// incompressible is a filler in which any flipped bit is damage. In compressed zeros, many decode to the same bytes.
func incompressible(i int) []byte { return []byte(noise.Text(i, 1000)) }

// A node finds damage in a compaction, which its eighth SSTable starts.
func TestDamageInCompaction(t *testing.T) {
	t.Parallel()
	story := func(ctx context.Context, w *sim.World) error {
		amber := w.Regions[0]
		for i := range 8 {
			if err := errors.Join(eachWith(ctx, amber, command.Put, 100*i, 100*i+100, incompressible), amber.Nodes[1].Stop(true)); err != nil {
				return err
			}
			if i < 7 {
				if err := w.Calm(ctx); err != nil {
					return err
				}
			}
		}
		return errors.Join(w.Apply(ctx, sim.Event{Kind: sim.DamageFile, Node: 1, Damage: fault.Damage{File: "SSTable data", Kind: "bit flip"}}), amber.Boot())
	}
	plan := small(20 * time.Second)
	plan.Clients, plan.Diarists = 0, 0
	rec := run(t, plan, sim.Twist{Story: story})
	if err := errors.Join(rec.Err, rec.Peers, rec.Converged()); err != nil || rec.DamageFound != 1 {
		explain(t, rec, err)
		t.Errorf("%d findings, want 1", rec.DamageFound)
	}
}
