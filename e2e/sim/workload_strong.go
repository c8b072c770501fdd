package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

// Accounts is the strong table.
const Accounts = "accounts"

const (
	// strongPatience bounds each wait after healing in strong and combined runs, and attemptTimeout each attempt.
	strongPatience = 3 * time.Minute
	attemptTimeout = 10 * time.Second
)

// strongRegisters runs clients in all regions on the same items of the strong table. It checks
// linearizability across the regions, durability in two of them, and the placement of voters.
var strongRegisters = &workloadKind{
	name: "strong registers", tables: onlyStrong, percent: 100,
	build: func(s *simulation) workload {
		rec := s.rec
		return workload{
			setUp: func(context.Context) error {
				s.strong = newStrongTraffic(s.World)
				s.background(func() { s.watchVoters(s.life) })
				return nil
			},
			run: func(ctx context.Context) {
				s.strong.start(ctx, s.plan)
				s.strong.running.Wait()
			},
			beforeHealing: func(context.Context) error {
				_, err := s.durability.result()
				return err
			},
			drain: func(ctx context.Context) error { return s.settleStrong(ctx, s.strong) },
			report: func() int {
				if t := s.strong; t != nil {
					rec.Kept, rec.Tally, rec.Histories[Accounts] = t.Kept, t.Tally(), t.journal.Linear.Operations()
					rec.Synced, rec.Durability = s.durability.result()
				}
				return rec.Tally.Done
			},
		}
	},
	verdict: func(rec *Record) error {
		errs := []error{rec.Durability, labeled("across regions", check.Linearizable(rec.Histories[Accounts], checkFor))}
		for region, h := range rec.Held {
			errs = append(errs, labeled(region, rec.Kept.Check(h.Numbers)))
		}
		return errors.Join(errs...)
	},
}

// regionLoss ends a run with the loss of a region, so it must follow all workloads whose checks need every region.
var regionLoss = &workloadKind{
	name: "region loss", tables: onlyStrong, percent: 100, auxiliary: true, needs: []*workloadKind{strongRegisters},
	build: func(s *simulation) workload {
		return workload{check: func(ctx context.Context) error { return s.loseRegions(ctx, s.strong, s.rec) }}
	},
}

// eventually repeats an attempt until it succeeds, or returns its last error after strongPatience.
func (w *World) eventually(ctx context.Context, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, strongPatience)
	defer cancel()
	return w.retry(ctx, attempt)
}

// retry repeats an attempt until it succeeds, or returns its last error when ctx ends.
func (w *World) retry(ctx context.Context, attempt func(context.Context) error) (last error) {
	_ = w.Await(ctx, glance, func() bool {
		once, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		if err := attempt(once); err == nil || last == nil || ctx.Err() == nil { // the deadline must not hide the reason
			last = err
		}
		return last == nil
	})
	return last
}

// replicas is the regions that serve the strong table.
func (w *World) replicas() []*Region {
	switch {
	case w.weakened.Load():
		return w.Regions[:1]
	case w.options.Strong.Witness:
		return w.Regions[:strongRegions-1]
	}
	return w.Regions
}

// makeStrong converts the accounts, and waits until all nodes serve them.
func (w *World) makeStrong(ctx context.Context) error {
	first := w.Regions[0].Nodes[0].process()
	if err := w.retry(ctx, func(ctx context.Context) error { return w.convert(ctx, first) }); err != nil {
		return err
	}
	return w.retry(ctx, w.strongReady)
}

// strongReady reports why the strong table is not healthy on every node.
func (w *World) strongReady(context.Context) error {
	for _, n := range w.nodes() {
		if err := n.ready(); err != nil {
			return err
		}
		t := n.process().Node.Catalog().State().Tables[Accounts]
		replica := slices.Contains(w.replicas(), n.region)
		switch {
		case replica != (t != nil):
			return fmt.Errorf("%s: has the table: %t, want %t", n.host, t != nil, replica)
		case replica && (t.Status != catalog.Active || (t.Strong == nil) != w.weakened.Load()):
			return fmt.Errorf("%s: the table is %s, %+v", n.host, t.Status, t.Strong)
		}
	}
	if w.weakened.Load() {
		return nil
	}
	return w.placementSettled()
}

// settleStrong checks that the healed world becomes available again.
func (w *World) settleStrong(ctx context.Context, t *strongTraffic) error {
	if w.replacedEverywhere() {
		w.log.Notef("restarting all nodes, which must find each other without the removed ones")
		if err := errors.Join(w.kill(true, w.nodes()...), w.heal()); err != nil {
			return err
		}
	}
	if err := w.eventually(ctx, w.strongReady); err != nil {
		return fmt.Errorf("after healing: %w", err)
	}
	if err := w.eventually(ctx, w.splitsEnded); err != nil {
		return fmt.Errorf("after healing: %w", err)
	}
	if err := t.awaitWrites(ctx, w.replicas()); err != nil {
		return fmt.Errorf("after healing: %w", err)
	}
	return nil
}

func (w *World) regionsToLose() []*Region {
	if w.weakened.Load() {
		return w.Regions[1:]
	}
	return []*Region{w.Regions[w.options.Seed%strongRegions]}
}

// survivors returns the replicas that loseRegions leaves.
func (w *World) survivors() []*Region {
	return slices.DeleteFunc(slices.Clone(w.replicas()), func(r *Region) bool { return slices.Contains(w.regionsToLose(), r) })
}

// loseRegions shuts down as many regions as the table must tolerate. The others have to accept
// writes, and the final reads go to them.
func (w *World) loseRegions(ctx context.Context, t *strongTraffic, rec *Record) error {
	lost, left := w.regionsToLose(), w.survivors()
	for _, r := range lost {
		w.log.Notef("%s is lost for good", r.Name)
		for _, p := range r.processes() {
			p.die()
		}
	}
	if err := t.awaitWrites(ctx, left); err != nil {
		return fmt.Errorf("without %s: %w", lost[0].Name, err)
	}
	for i, key := range keysOf(t.journal.Linear.Operations()) {
		p := left[i%len(left)].processes()[0]
		if err := w.eventually(ctx, func(ctx context.Context) error {
			if t.journal.Do(ctx, Store{process: p}, -1, traffic.Operation{Key: key, Kind: check.Read}).Outcome != check.Done {
				return fmt.Errorf("without %s: %s cannot read %v", lost[0].Name, p.node.host, key)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	rec.Held = map[string]Holding{}
	for _, r := range left {
		h := Holding{Numbers: map[string]int{}}
		if err := w.eventually(ctx, func(ctx context.Context) error { return r.processes()[0].hold(ctx, Accounts, &h) }); err != nil {
			return fmt.Errorf("scan in %s: %w", r.Name, err)
		}
		rec.Held[r.Name] = h
	}
	return nil
}
