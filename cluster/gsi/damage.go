package gsi

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/storage/command"
)

// damage is evidence that an index does not match its table, and never will.
type damage string

func (d damage) Error() string { return string(d) }

func indexRolledBack(target *catalog.Partition) damage {
	return damage(fmt.Sprintf("index partition %v has lost changes that it had acknowledged", target.Group))
}

func tableRolledBack(source, target *catalog.Partition) damage {
	return damage(fmt.Sprintf("index partition %v has changes that table partition %v has lost", target.Group, source.Group))
}

// discard stops reading a damaged index. Its queries fail until the co-located entries are rebuilt,
// and it is then migrated again.
func (s *Service) discard(ctx context.Context, id string, d damage) error {
	return s.rebuild(ctx, id, d, func(catalog.IndexPhase) catalog.IndexPhase { return catalog.IndexDeleting })
}

// rebuild moves a damaged index to the phase that next returns for its current one.
func (s *Service) rebuild(ctx context.Context, id string, d damage, next func(catalog.IndexPhase) catalog.IndexPhase) error {
	var damaged *catalog.Table
	err := s.update(ctx, func(txn *catalog.Txn) error {
		damaged = txn.State().IndexTables[id]
		if damaged == nil || next(damaged.IndexOf.Phase) == damaged.IndexOf.Phase {
			damaged = nil
			return nil
		}
		of := *damaged.IndexOf
		of.Phase, of.Damage = next(of.Phase), string(d)
		putIndex(txn, damaged, of)
		return nil
	})
	if err == nil && damaged != nil {
		s.rebuilds.Add(1)
		s.opts.Node.Events().Emit(cluster.Event{Kind: cluster.RepairEvent, Table: damaged.Name}, "A damaged partitioned index is being rebuilt.")
		s.opts.Logger.Warn("rebuilding a damaged partitioned index", "table", damaged.Name, "reason", string(d))
	}
	return err
}

// audit looks for a rollback on either side. A delivery notices one too, but only between the two
// partitions that it connects, and an idle table has none.
func (s *Service) audit(ctx context.Context, x partitionedIndex) error {
	// Each side is compared with a later read of the other, which must have at least as much.
	before, err := s.journals(x.base).Status(ctx, x.base, x.consumer())
	if err != nil {
		return err
	}
	states := make([]*command.IndexState, len(x.hidden.Partitions))
	err = eachPartition(ctx, x.hidden, func(ctx context.Context, i int, p *catalog.Partition) (err error) {
		states[i], err = s.node.GroupClient(p.Group).IndexState(ctx)
		return err
	})
	if err != nil {
		return err
	}
	after, err := s.journals(x.base).Status(ctx, x.base, x.consumer())
	if err != nil {
		return err
	}
	for i, target := range x.hidden.Partitions {
		if x.Phase.ServesReads() && (states[i] == nil || !states[i].Complete) {
			return indexRolledBack(target)
		}
		if err := checkReceipts(before, target, states[i]); err != nil {
			return err
		}
		if err := checkHistories(after, target, states[i]); err != nil {
			return err
		}
	}
	return nil
}

func checkReceipts(sources []feed.Status, target *catalog.Partition, state *command.IndexState) error {
	for _, s := range sources {
		done, err := decodeProgress(s.State, s.Partition.Group)
		if err != nil {
			return err
		}
		if has, superseded := state.Source(new(sourceOf(s.Partition))); !superseded && has.Updates < done.accepted(target) {
			return indexRolledBack(target)
		}
	}
	return nil
}

func checkHistories(sources []feed.Status, target *catalog.Partition, state *command.IndexState) error {
	for _, s := range sources {
		if !s.Registered {
			return damage(fmt.Sprintf("table partition %v does not record changes for the index", s.Partition.Group))
		}
		has, superseded := state.Source(new(sourceOf(s.Partition)))
		if superseded && !s.Drained || !inHistory(s.History(), &has) {
			return tableRolledBack(s.Partition, target)
		}
	}
	return nil
}

// incarnations identifies the running process of each node. A disk rollback needs a restart.
type incarnations map[cluster.NodeID]uint64

func incarnationsOf(state *catalog.State) incarnations {
	all := make(incarnations, len(state.Nodes))
	for id, n := range state.Nodes {
		all[id] = n.Process
	}
	return all
}

// eachPartition calls f for the partitions of a table concurrently, and returns the first error.
func eachPartition(ctx context.Context, t *catalog.Table, f func(context.Context, int, *catalog.Partition) error) error {
	return concurrently(ctx, len(t.Partitions), func(ctx context.Context, i int) error { return f(ctx, i, t.Partitions[i]) })
}

func concurrently(ctx context.Context, count int, f func(context.Context, int) error) error {
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.SetLimit(fanOut)
	for i := range count {
		tasks.Go(func() error { return f(ctx, i) })
	}
	return tasks.Wait()
}
