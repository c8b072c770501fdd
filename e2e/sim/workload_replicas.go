package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// replicaChanges adds the last region's replica during the storm, or deletes it and adds it again. A strong
// table loses all replicas but the first. The driver waits for the changes, and the other workloads check the data.
var replicaChanges = &workloadKind{
	name: "replica changes", tables: acrossRegions, percent: 30,
	draw: func(d *drawer) {
		e := Event{At: upTo(d.Rand, d.plan.Storm/2), Kind: Leave, Region: d.plan.Regions - 1, Amount: upTo(d.Rand, 3*time.Second)}
		if d.plan.Strong != nil {
			e = Event{At: e.At, Kind: DeleteReplicas}
		} else if d.IntN(2) == 0 {
			e.Kind = JoinEvent
			d.plan.Shared--
		}
		d.add(e)
	},
	build: func(*simulation) workload { return workload{} },
}

// slowReplicaChanges carries out Plan.Replicas, with writers of its own.
var slowReplicaChanges = &workloadKind{
	name: "replica changes over slow links", patience: time.Hour, // the plan limits each change
	build: func(s *simulation) workload {
		r := &replicaRun{World: s.World, plan: s.plan, writes: newWriteLog(), members: slices.Clone(s.Regions[:s.plan.Shared])}
		s.options.Replicate = func(c *replication.Config) {
			c.MaxBacklog = s.plan.Replicas.MaxBacklog
			if s.twist.Replicate != nil {
				s.twist.Replicate(c)
			}
		}
		changed := make(chan error, 1)
		return workload{
			setUp: r.preload,
			run: func(ctx context.Context) {
				s.log.Notef("%+v", *s.plan.Replicas)
				r.stormEnd = s.stormBegan.Add(s.plan.Storm)
				var workers sync.WaitGroup
				workers.Go(func() { r.watchExpiry(ctx) })
				workers.Go(func() { changed <- r.changeReplicas(ctx) })
				s.inEachRegion(func(region *Region) { r.writer(ctx, region) })
				workers.Wait()
			},
			recovered: func(ctx context.Context) error {
				if err := r.resetVersions(ctx); err != nil {
					return err
				}
				return <-changed
			},
			drain: func(ctx context.Context) error { return r.converge(ctx, s.rec) },
			report: func() int {
				s.rec.Tally, s.rec.FutureVersions = r.writes.tally, r.futureVersions.Load()
				return s.rec.Tally.Done
			},
		}
	},
}

// replicaRun is the state of slowReplicaChanges.
type replicaRun struct {
	*World
	plan   Plan
	writes *writeLog
	// stormEnd is when the faults end. Bandwidths stay limited, and clients write until the last change has finished.
	stormEnd time.Time
	// members are the regions that have a replica after the changes so far. The operator's goroutine owns it.
	members []*Region
	// futureVersions is set once a write has got a version far in the future.
	futureVersions atomic.Bool
}

// resetVersions does what `roundtable replication reset-versions` does, in the region whose clock was wrong.
func (r *replicaRun) resetVersions(ctx context.Context) error {
	if r.plan.Replicas.WrongClock < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.plan.Replicas.Timeout)
	defer cancel()
	region := r.Regions[r.plan.Replicas.WrongClock]
	err := r.retry(ctx, func(ctx context.Context) error {
		p, t := region.catalogLeader()
		if p == nil {
			return fmt.Errorf("%s has no catalog leader", region.Name)
		}
		if t == nil {
			return nil
		}
		done, err := p.Node.ResetVersions(ctx, Orders, nil, 500*time.Millisecond, time.Now().Add(attemptTimeout))
		if err == nil && (done.Partitions+done.Renewed > 0 || len(done.Yielded) > 0 || len(done.Next) > 0) {
			r.log.Notef("%s resets versions: %+v", p.node.host, done)
			return fmt.Errorf("the last pass found %+v", done)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("reset the versions in %s: %w", region.Name, err)
	}
	return nil
}

func (r *replicaRun) changeReplicas(ctx context.Context) error {
	time.Sleep(r.plan.Replicas.Delay)
	for _, c := range r.plan.Replicas.Changes {
		begin := time.Now()
		r.log.Notef("begin: %v", c)
		soon, cancel := context.WithTimeout(ctx, max(0, time.Until(r.stormEnd))+r.plan.Replicas.Timeout)
		err := r.change(soon, c)
		cancel()
		if err != nil {
			return &check.Violation{Promise: ChangesFinish, Detail: fmt.Sprintf("%v: after %v: %v", c, time.Since(begin), err)}
		}
		r.log.Notef("finished after %v: %v", time.Since(begin), c)
	}
	return nil
}

func (r *replicaRun) change(ctx context.Context, c ReplicaChange) error {
	target, by := r.Regions[c.Region], r.Regions[c.By]
	switch c.Action {
	case AddReplica:
		r.members = append(r.members, target)
		return r.retry(ctx, func(ctx context.Context) error { return errors.Join(by.requestAdd(ctx, target), r.agreed(nil)) })
	case DeleteReplica:
		r.members = slices.DeleteFunc(r.members, func(m *Region) bool { return m == target })
	default:
		if err := r.beginCreation(ctx, c); err != nil {
			return err
		}
	}
	if c.Action == LoseReplica {
		if err := r.cancelUnreachable(ctx, by, target); err != nil {
			return err
		}
	}
	return r.retry(ctx, func(ctx context.Context) error { return errors.Join(by.requestDelete(ctx, target), r.agreed(nil)) })
}

// beginCreation adds a replica, and returns a while after its region has the table.
func (r *replicaRun) beginCreation(ctx context.Context, c ReplicaChange) error {
	target, by := r.Regions[c.Region], r.Regions[c.By]
	err := r.retry(ctx, func(ctx context.Context) error {
		if err := by.requestAdd(ctx, target); err != nil {
			return err
		}
		if _, t := target.catalogLeader(); t == nil {
			return fmt.Errorf("%s does not have the table", target.Name)
		}
		return nil
	})
	time.Sleep(c.After)
	return err
}

// cancelUnreachable deletes a replica whose region is cut off, unless its backfill has already finished.
func (r *replicaRun) cancelUnreachable(ctx context.Context, by, target *Region) error {
	paths := func(do func(from, to string)) {
		for _, other := range r.Regions {
			if other != target {
				r.between(target, other, do)
			}
		}
	}
	defer paths(r.net.Heal)
	return r.retry(ctx, func(ctx context.Context) error {
		paths(r.net.Cut) // again, because the end of another fault heals all paths
		if _, t := by.catalogLeader(); replicaIn(t, target).Present && replicaIn(t, target).Status != catalog.ReplicaCreating {
			r.log.Notef("the backfill of %s has finished before it could be canceled", target.Name)
			return nil
		}
		return errors.Join(by.requestDelete(ctx, target), r.agreed(target))
	})
}

// catalogLeader returns the process that leads the region's catalog and its record of the orders. Both may be nil.
func (r *Region) catalogLeader() (*Process, *catalog.Table) {
	for _, p := range r.processes() {
		if p.leadsCatalog() {
			return p, p.Node.Catalog().State().Tables[Orders]
		}
	}
	return nil, nil
}

func replicaIn(t *catalog.Table, r *Region) catalog.Member {
	if t == nil || t.Global == nil {
		return catalog.Member{}
	}
	return t.Global.Members[r.Name]
}

// requestAdd asks for a replica, unless the region's catalog already lists it.
func (r *Region) requestAdd(ctx context.Context, target *Region) error {
	p, t := r.catalogLeader()
	if p == nil {
		return fmt.Errorf("%s has no catalog leader", r.Name)
	}
	if replicaIn(t, target).Present {
		return nil
	}
	return p.Replicator.Tables().AddReplica(ctx, Orders, target.Name, schema.Overrides{})
}

// requestDelete asks for the deletion of a replica, unless the region's catalog already shows it.
func (r *Region) requestDelete(ctx context.Context, target *Region) error {
	p, t := r.catalogLeader()
	if p == nil {
		return fmt.Errorf("%s has no catalog leader", r.Name)
	}
	before := replicaIn(t, target)
	if !before.Present || before.Draining() {
		return nil
	}
	err := p.Replicator.Tables().RemoveReplica(ctx, Orders, target.Name)
	after := replicaIn(p.Node.Catalog().State().Tables[Orders], target)
	p.checkCancellation(target, before, after, err)
	return err
}

// checkCancellation judges the response to the deletion of a replica, given its records before and after the request.
func (p *Process) checkCancellation(target *Region, before, after catalog.Member, response error) {
	if storage.KindOf(response) == storage.ResourceInUse && after.Status == catalog.ReplicaCreating && after.Version == before.Version && !after.Draining() {
		target.world.violated(CreationCancels, "%s refuses to delete the replica in %s: %v", p.node.host, target.Name, response)
	}
}

// agreed returns nil if every running node, except those of one region, sees the expected replicas and no change in progress.
func (r *replicaRun) agreed(except *Region) error {
	for _, region := range r.Regions {
		if region == except {
			continue
		}
		if p, _ := region.catalogLeader(); p == nil {
			return fmt.Errorf("%s has no catalog leader", region.Name)
		}
		for _, p := range region.processes() {
			if err := r.checkRecord(p.Node.Catalog().State().Tables[Orders], region); err != nil {
				return fmt.Errorf("%s: %w", p.node.host, err)
			}
		}
	}
	return nil
}

func (r *replicaRun) checkRecord(t *catalog.Table, in *Region) error {
	switch expected := slices.Contains(r.members, in); {
	case t == nil && expected:
		return errors.New("the table is missing")
	case t == nil:
		return nil
	}
	var states []string
	finished := t.Status == catalog.Active && slices.Contains(r.members, in)
	for _, region := range r.Regions {
		m, expected := replicaIn(t, region), slices.Contains(r.members, region)
		finished = finished && (region == in || m.Present == expected && (!expected || m.ReplicaStatus() == catalog.ReplicaActive))
		states = append(states, fmt.Sprintf("%s is %q (present %t, %d unsent)", region.Name, m.ReplicaStatus(), m.Present, m.Drain.Report.Unsent))
	}
	if finished {
		return nil
	}
	return fmt.Errorf("the table is %v; %s", t.Status, strings.Join(states, ", "))
}
