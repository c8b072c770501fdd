package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// convergence waits until the regions have exchanged all changes, and checks that their replicas are
// equal. As the first workload it drains last, so all checks see tables that no longer change.
var convergence = &workloadKind{
	name: "convergence", tables: exceptStrong, percent: 100, auxiliary: true,
	build: func(s *simulation) workload {
		return workload{drain: func(ctx context.Context) error {
			// Without splits too, each peer must own the range that the catalog gives it.
			if err := s.retry(ctx, s.splitsEnded); err != nil {
				return err
			}
			return s.rest(ctx, s.rec)
		}}
	},
	verdict: func(rec *Record) error {
		if rec.Held == nil {
			return errors.New("there is nothing to check")
		}
		return errors.Join(rec.Converged(), check.Delivered(rec.Repaired))
	},
}

// tombstoneGC collects tombstones as early as it can. The run converges only once all are gone.
var tombstoneGC = &workloadKind{
	name: "tombstone GC", tables: onlyGlobal, percent: 35, needs: []*workloadKind{convergence},
	draw: func(d *drawer) { d.plan.Forget = true },
	build: func(s *simulation) workload {
		var seen int
		return workload{run: func(ctx context.Context) { s.sample(ctx, &seen, (*Process).countTombstones) }, report: func() int { return seen }}
	},
}

func (p *Process) countTombstones() (n int) {
	if t, ok := p.Node.Router().Table(Orders); ok {
		for _, part := range t.Partitions {
			if g, ok := p.Node.Host().Group(part.Group); ok {
				n += int(g.Machine().Meta().Tombstones)
			}
		}
	}
	return n
}

// antiEntropy compares the regions all the time, and once more at the end. It must find nothing to repair.
var antiEntropy = &workloadKind{
	name: "anti-entropy", tables: onlyGlobal, percent: 25, needs: []*workloadKind{convergence},
	draw: func(d *drawer) { d.plan.Compare = true },
	build: func(s *simulation) workload {
		return workload{
			check:  func(ctx context.Context) error { return s.pause(ctx, 2*compareEvery) },
			report: func() int { return int(s.rec.Compared) },
		}
	},
}

// peerComparison checks that the peers of each group are equal, and that their counts, indexes and streams match their items.
var peerComparison = &workloadKind{
	name: "peer comparison", percent: 100, auxiliary: true,
	build: func(s *simulation) workload {
		return workload{check: func(ctx context.Context) error {
			if s.plan.hasOrders() {
				s.rec.Peers = s.ComparePeers(ctx)
			}
			if s.plan.Strong != nil && !s.weakened.Load() {
				s.rec.Peers = errors.Join(s.rec.Peers, s.compareStrongPeers(ctx))
			}
			return nil
		}}
	},
}

// rest waits until the regions have nothing more to tell each other, and writes
// down what they hold then. A request that the storm has held back may take
// effect at any time, so it counts only if nothing changed meanwhile.
func (w *World) rest(ctx context.Context, rec *Record) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		var before map[string]uint64
		var trouble error
		quiet := func() bool {
			before = w.heads()
			err := w.unshipped(ctx)
			if err == nil && rec.Plan.Forget {
				err = w.remembered()
			}
			if trouble == nil || ctx.Err() == nil { // the deadline must not hide the reason
				trouble = err
			}
			return err == nil
		}
		if err := w.Await(ctx, glance, quiet); err != nil {
			return fmt.Errorf("the regions do not come to rest: %w", trouble)
		}
		var err error
		if rec.Held, err = w.Hold(ctx); err != nil {
			return err
		}
		if maps.Equal(before, w.heads()) {
			return nil
		}
	}
}
