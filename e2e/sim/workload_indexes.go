package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/storage/command"
)

// indexes gives the shared table a GSI and a stream, and adds and deletes GSIs during the storm. The
// peer comparison checks them against the items.
var indexes = &workloadKind{
	name: "indexes and streams", percent: 40,
	draw: func(d *drawer) {
		d.plan.Derive = true
		if d.plan.Strong == nil {
			for range d.IntN(3) {
				d.add(Event{At: upTo(d.Rand, d.plan.Storm), Kind: Alter, Region: d.region(), Other: d.IntN(len(alterable))})
			}
		}
	},
	build: func(*simulation) workload { return workload{} },
}

// partitionedIndexes migrates the GSIs of the orders, and compares them with the table.
var partitionedIndexes = &workloadKind{
	name: "partitioned indexes", tables: exceptStrong, percent: 20, needs: []*workloadKind{registers, indexes},
	draw: func(d *drawer) {
		d.plan.Indexes = &IndexPlan{Migrated: d.IntN(2) == 0, ScanItems: 1 + d.IntN(8)}
		for region := range d.plan.Regions {
			d.toggles(region)
		}
		if d.plan.Splits {
			d.add(Event{At: d.early(), Kind: SplitIndex, Region: d.region(), Node: d.node()})
		}
	},
	build: func(s *simulation) workload {
		var seen int
		return workload{
			setUp: func(ctx context.Context) error { return s.prepareIndexes(ctx, s.traffic, s.plan) },
			run: func(ctx context.Context) {
				s.sample(ctx, &seen, func(p *Process) int { return len(p.Node.Catalog().State().IndexTables) })
			},
			check:  s.checkIndexes,
			report: func() int { return seen },
		}
	},
}

// preloadedItems is how many orders exist before any migration.
const preloadedItems = 16

// prepareIndexes writes the orders that every scan of their index must return, whatever its lag.
// Then it migrates the index, if the plan wants that before the storm.
func (w *World) prepareIndexes(ctx context.Context, t *Traffic, plan Plan) error {
	first := w.Regions[0].processes()[0]
	for n := 1; len(t.preloaded) < preloadedItems && ctx.Err() == nil; n++ {
		key := traffic.Key{Table: Orders, Name: fmt.Sprintf("preloaded.%d", n)}
		if t.enter(ctx, first, key, n) == check.Done {
			t.preloaded = append(t.preloaded, key.Name)
		} else {
			time.Sleep(glance)
		}
	}
	if !plan.Indexes.Migrated {
		return ctx.Err()
	}
	regions := w.Regions[:plan.Shared]
	for _, r := range regions {
		r.tagIndexes(ctx, IndexesOn)
	}
	if err := w.Await(ctx, glance, func() bool { return w.moving.Load() == 0 }); err != nil {
		return fmt.Errorf("turn partitioned indexes on: %w", err)
	}
	for _, r := range regions {
		if err := w.retry(ctx, func(context.Context) error { return r.indexesSettled() }); err != nil {
			return fmt.Errorf("before the storm: %w", err)
		}
	}
	return nil
}

// tagIndexes turns the partitioned indexes of the region's orders on or off, in the background.
func (r *Region) tagIndexes(ctx context.Context, kind Kind) {
	value := "on"
	if kind == IndexesOff {
		value = "off"
	}
	r.operate(ctx, fmt.Sprint(kind, " ", r.Name), func(ctx context.Context, p *Process) error {
		return p.Node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
			t, ok := txn.Table(Orders)
			if !ok {
				return errors.New("the region does not have the orders")
			}
			if t.Tags == nil {
				t.Tags = map[string]string{}
			}
			t.Tags[catalog.PartitionedIndexesTag] = value
			txn.PutTable(t)
			return nil
		})
	})
}

// splitIndex makes one attempt to split a partition of an index. It waits a while for an index to
// appear, so that the split often meets the first phases of a migration.
func (r *Region) splitIndex(ctx context.Context, e Event) {
	w := r.world
	w.moving.Add(1)
	w.background(func() {
		defer w.moving.Add(-1)
		waiting, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_ = w.Await(waiting, glance, func() bool { // the option may be off
			up := r.processes()
			if len(up) == 0 {
				return false
			}
			p := up[e.Node%len(up)]
			t := p.Node.Catalog().State().Tables[Orders]
			if t == nil || len(t.IndexTables) == 0 {
				return false
			}
			r.splitTable(ctx, e, p, p.Node, t.IndexTables[e.Node%len(t.IndexTables)])
			return true
		})
	})
}

// dropBacklog drops the next changes that wait for an index, as a node does whose disk fills up.
func (r *Region) dropBacklog(ctx context.Context) {
	w := r.world
	w.moving.Add(1)
	w.background(func() {
		defer w.moving.Add(-1)
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		err := w.Await(ctx, 10*time.Millisecond, func() bool {
			return slices.ContainsFunc(r.processes(), func(p *Process) bool { return p.dropBacklog(ctx) })
		})
		w.log.Notef("%s drops a backlog: %v", r.Name, err)
	})
}

// dropBacklog reports whether it has dropped a backlog of a partition that the process leads.
func (p *Process) dropBacklog(ctx context.Context) bool {
	for _, g := range p.Node.Host().Groups() {
		journal := g.Machine().Journal()
		for _, c := range journal.Consumers {
			if !g.IsLeader() || !strings.HasPrefix(c.Name, command.IndexConsumerPrefix) || journal.Backlog(&c) == 0 {
				continue
			}
			drop := command.JournalRequest{Op: command.JournalDrop, Gap: command.GapDiskSpace, Region: c.Region, Name: c.Name, Revision: c.Revision}
			res, err := p.Node.GroupClient(g.ID()).Execute(ctx, &command.Command{Kind: command.Journal, Journal: &drop})
			return err == nil && res.Applied
		}
	}
	return false
}
