package sim_test

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// The rules of tombstone GC, each with how this test breaks it. A model checks all interleavings (package
// replication, gc_model_test.go).
const (
	tooSoon = "too soon" // tombstones are collected before all regions have them
	tooLate = "too late" // a state that arrives after its tombstone was collected is accepted as new
)

// TestTombstoneGCRules breaks the rules of tombstone GC.
func TestTombstoneGCRules(t *testing.T) {
	for _, broken := range []bool{false, true} {
		t.Run(fmt.Sprintf("broken %t", broken), func(t *testing.T) {
			if broken {
				harness.SoakOnly(t)
			}
			plan := calm(time.Second)
			plan.Clients, plan.Diarists, plan.Regions, plan.Shared, plan.Forget = 0, 0, 2, 2, true
			f := gcScenario{notes: notesOf([]string{tooSoon, tooLate}), broken: broken}
			for _, wrote := range f.notes {
				wrote.newest.Forget()
			}
			rec := run(t, plan, sim.Twist{Story: f.forget, Replicate: func(c *replication.Config) { c.Cluster = brokenGCRegion{unguarded(c), &f} }})
			if rec.Err != nil || rec.Peers != nil {
				explain(t, rec, rec.Err)
			}
			f.judge(t, rec, broken)
		})
	}
}

// gcScenario is a scenario with delayed replication batches.
type gcScenario struct {
	notes
	broken bool

	// deaf means that no region merges states. strays holds the items whose delivery was abandoned.
	deaf   atomic.Bool
	mu     sync.Mutex
	strays []func(context.Context)
}

func (f *gcScenario) forget(ctx context.Context, w *sim.World) error {
	amber := w.Regions[0]
	f.deaf.Store(true)
	if err := f.write(ctx, amber, command.Put, tooLate); err != nil {
		return err
	}
	time.Sleep(time.Second)
	f.deaf.Store(false)
	if err := f.write(ctx, amber, command.Put, tooSoon); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	if err := f.write(ctx, amber, command.Delete, tooLate); err != nil {
		return err
	}
	soon, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := w.Await(soon, time.Second, func() bool { return forgotten(w) }); err != nil {
		return fmt.Errorf("deletions are not forgotten: %w", err)
	}
	f.mu.Lock()
	strays := f.strays
	f.mu.Unlock()
	for _, arrive := range strays {
		arrive(ctx)
	}
	f.deaf.Store(true)
	err := f.write(ctx, amber, command.Delete, tooSoon)
	time.Sleep(15 * time.Second) // longer than the other tombstones took to be collected
	f.deaf.Store(false)
	return err
}

// forgotten reports whether all regions have collected all tombstones.
func forgotten(w *sim.World) bool {
	for _, r := range w.Regions {
		for _, n := range r.Nodes {
			p, ok := n.Up()
			if !ok {
				return false
			}
			for _, g := range p.Node.Host().Groups() {
				if g.Machine().Meta().Tombstones > 0 {
					return false
				}
			}
		}
	}
	return true
}

// brokenGCRegion is a region as replication sees it.
type brokenGCRegion struct {
	replication.Cluster
	*gcScenario
}

// ExecuteAll carries out merges, unless they go astray.
func (f brokenGCRegion) ExecuteAll(ctx context.Context, merges []router.TableCommand) []router.Outcome {
	if configures(merges) {
		return f.Cluster.ExecuteAll(ctx, merges)
	}
	for _, m := range merges {
		if f.broken && ruleOf(m.Table, m.Command.Key) == tooLate {
			m.Command.Turn = 0 // round 0 means that it may have been read at any time
		}
	}
	if !f.deaf.Load() {
		return f.Cluster.ExecuteAll(ctx, merges)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	outcomes := make([]router.Outcome, len(merges))
	for i, m := range merges {
		stray := *m.Command
		stray.Key, stray.Item, stray.Saw = bytes.Clone(stray.Key), bytes.Clone(stray.Item), bytes.Clone(stray.Saw)
		if stray.Item != nil {
			f.strays = append(f.strays, func(ctx context.Context) {
				f.Cluster.ExecuteAll(ctx, []router.TableCommand{{Table: m.Table, Command: &stray}})
			})
		}
		outcomes[i].Err = storage.Errorf(storage.Unavailable, "it has gone astray")
	}
	return outcomes
}

// Progress reports the progress of the other regions. If that rule is broken, it claims that they have completed
// every GC round.
func (f brokenGCRegion) Progress(ctx context.Context, globalID, remote string) ([]globaltable.Progress, error) {
	all, err := f.Cluster.Progress(ctx, globalID, remote)
	for i := range all {
		if f.broken {
			all[i].Passed = math.MaxUint64
		}
	}
	return all, err
}
