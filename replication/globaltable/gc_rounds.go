package globaltable

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// A tombstone must be kept until all regions have it and no older state of the item is in
// flight. Regions establish this in tombstone GC rounds (catalog.GCProgress). A region begins a
// round in all its partitions, and completes it once all their earlier changes have reached
// all other regions. The next round begins only when every region is done. layout.GCRounds
// defines which tombstones may then be collected.
//
// Rounds belong to one replica set. After a membership change, numbering restarts above all
// earlier rounds. A region that is unreachable or is being backfilled
// stops GC everywhere. Rounds travel in the regular metadata exchange.

// defaultRoundInterval is the default of Options.TurnEvery.
const defaultRoundInterval = 5 * time.Minute

// gcRounds runs this region's tombstone GC rounds. It is safe for concurrent use.
type gcRounds struct {
	local    *localRegion
	updater  *updater
	progress senderProgress
	interval time.Duration

	mu struct {
		*sync.Mutex
		// lastRound is when this node last checked whether a round is due, by table ID.
		lastRound map[string]time.Time
		// lastChange has the tables with counters, by ID.
		lastChange map[string]lastChange
	}
}

func newGCRounds(local *localRegion, updater *updater, progress senderProgress, interval time.Duration, mu *sync.Mutex) *gcRounds {
	gc := &gcRounds{local: local, updater: updater, progress: progress, interval: interval}
	gc.mu.Mutex = mu
	gc.mu.lastRound = map[string]time.Time{}
	gc.mu.lastChange = map[string]lastChange{}
	return gc
}

// advanceGC advances a table's tombstone GC by one step.
func (gc *gcRounds) advanceGC(ctx context.Context, t *catalog.Table) error {
	self, set := t.Global.Members[gc.local.self], t.Global.ReplicaSetID()
	if !gc.complete(t.Global) {
		return nil
	}
	if self.Turn.ReplicaSetID != set {
		return gc.recordRound(ctx, t, gc.baseRound(t.Global, set))
	}
	if self.Turn.Began > self.Turn.Done {
		done, _, err := gc.roundDelivered(ctx, t, self.Turn.Began)
		if err != nil || !done {
			return err
		}
		next := self.Turn
		next.Done = next.Began
		return gc.recordRound(ctx, t, next)
	}
	next, called, ok := nextRound(t.Global, gc.local.self)
	if !ok {
		return nil
	}
	if !called {
		if due, err := gc.roundDue(ctx, t); err != nil || !due {
			return err
		}
	}
	return gc.recordRound(ctx, t, next)
}

// complete reports whether a table has several replicas, all fully backfilled.
func (gc *gcRounds) complete(g *catalog.Global) bool {
	return g.Shared(gc.local.self) && g.Complete(gc.local.self)
}

// roundGap separates a new numbering from all known rounds, because a rolled-back region may
// have forgotten the latest ones. As a timestamp it is 16 ms.
const roundGap = 1 << 20

// baseRound returns this region's starting point in a replica set. Partitions do not run it as
// a round.
func (gc *gcRounds) baseRound(g *catalog.Global, set string) catalog.GCProgress {
	last := g.Members[gc.local.self].Turn
	base := uint64(g.Next(gc.local.self, gc.local.now().UnixMilli()).Time) + roundGap
	after := last.After
	if last.Done > last.Base {
		after = last.Done
	}
	return catalog.GCProgress{ReplicaSetID: set, Base: base, Began: base, Done: base, After: after}
}

// nextRound returns a region's next round, if all regions are ready for it. called is set if
// another region has already begun it.
func nextRound(g *catalog.Global, region string) (next catalog.GCProgress, called, ok bool) {
	next = g.Members[region].Turn
	first := uint64(0)
	for _, member := range g.Members {
		if !member.Present {
			continue
		}
		if member.Turn.ReplicaSetID != next.ReplicaSetID {
			return next, false, false
		}
		first = max(first, member.Turn.Base+1)
	}
	if next.Done > next.Base {
		next.After = next.Done
	}
	next.Began = max(next.Done+1, first)
	for _, member := range g.Members {
		if !member.Present {
			continue
		}
		if next.Began > first && member.Turn.Done < next.Began-1 {
			return next, false, false
		}
		called = called || member.Turn.Began >= next.Began
	}
	return next, called, true
}

// roundDue reports whether the round interval has elapsed, and this region has tombstones, or counters
// whose sums may not be stable yet.
func (gc *gcRounds) roundDue(ctx context.Context, t *catalog.Table) (bool, error) {
	now := time.Now()
	gc.mu.Lock()
	last, ok := gc.mu.lastRound[t.ID]
	due := ok && now.Sub(last) >= gc.interval
	if due || !ok {
		gc.mu.lastRound[t.ID] = now
	}
	gc.mu.Unlock()
	if !due {
		return false, nil
	}
	_, totals, err := gc.roundDelivered(ctx, t, 0)
	if err != nil {
		return false, err
	}
	return t.Merge.Revised && t.Merge.Counters != "" && gc.changedRecently(t, totals.changes) || totals.tombstones > 0, nil
}

// roundsUntilStable is how many consecutive rounds must begin after an increment before its sum is stable.
const roundsUntilStable = 4

// lastChange is a table's count of changes, and this region's round when that count was first seen.
type lastChange struct {
	changes uint64
	round   catalog.GCProgress
}

// changedRecently reports whether fewer than roundsUntilStable rounds have followed the table's last change.
// Further rounds would keep its partitions from hibernating. A new coordinator or replica set counts again.
func (gc *gcRounds) changedRecently(t *catalog.Table, changes uint64) bool {
	round := t.Global.Members[gc.local.self].Turn
	gc.mu.Lock()
	defer gc.mu.Unlock()
	last := gc.mu.lastChange[t.ID]
	// The first round of a replica set may be far above its base, so the count starts after it.
	if last.changes != changes || last.round.Base != round.Base || last.round.Done == last.round.Base {
		last = lastChange{changes, round}
		gc.mu.lastChange[t.ID] = last
	}
	return round.Done < last.round.Done+roundsUntilStable
}

// senderTotals adds up what a table's senders report about their partitions.
type senderTotals struct {
	tombstones int64
	changes    uint64
}

// roundDelivered reports whether all changes from before a round have reached all other regions.
func (gc *gcRounds) roundDelivered(ctx context.Context, t *catalog.Table, round uint64) (done bool, totals senderTotals, err error) {
	done = len(t.Partitions) > 0
	set := t.Global.ReplicaSetID()
	for _, region := range t.Global.Others(gc.local.self) {
		statuses, err := gc.progress(ctx, t.Global.ID, region)
		if err != nil {
			return false, senderTotals{}, err
		}
		passed := map[uint64]bool{}
		for _, st := range statuses {
			passed[st.Group] = passed[st.Group] || st.Set == set && st.Passed >= round
			totals.tombstones += st.Tombstones
			totals.changes += st.Head()
		}
		for _, p := range t.Partitions {
			done = done && passed[uint64(p.Group)]
		}
	}
	return done, totals, nil
}

// recordRound stores this region's round, unless its round or the membership changed concurrently.
func (gc *gcRounds) recordRound(ctx context.Context, t *catalog.Table, next catalog.GCProgress) error {
	last := t.Global.Members[gc.local.self]
	return gc.updater.update(ctx, t, func(t *catalog.Table) error {
		self := t.Global.Members[gc.local.self]
		if self.Version != last.Version || self.Turn != last.Turn || t.Global.ReplicaSetID() != next.ReplicaSetID || !gc.complete(t.Global) {
			return errUnchanged
		}
		self.Turn = next
		t.Global.Members[gc.local.self] = self
		return nil
	})
}

// noteRejoin records that this region has a new membership but kept its table, for example
// after a rollback. It may have missed deletes whose tombstones are already collected.
func (gc *gcRounds) noteRejoin(before, after *catalog.Global) {
	self := after.Members[gc.local.self]
	if self.Present && self.Version != before.Members[gc.local.self].Version {
		self.Again = true
		after.Members[gc.local.self] = self
	}
}

// pruneLocked drops the state of the tables that s no longer has. The caller holds gc.mu.
func (gc *gcRounds) pruneLocked(s *catalog.State) {
	maps.DeleteFunc(gc.mu.lastChange, func(id string, _ lastChange) bool { _, ok := s.TableByID(id); return !ok })
	maps.DeleteFunc(gc.mu.lastRound, func(id string, _ time.Time) bool { _, ok := s.TableByID(id); return !ok })
}
