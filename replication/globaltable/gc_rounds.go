package globaltable

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A deletion has to be remembered until all regions have it, and until no older state of the
// item is under way. Regions find that out by taking turns. Each begins a turn in all of its
// partitions, and is done with it once all that they had changed before has reached all
// others. The next one begins only when all regions are done. What follows for tombstones is
// said, and applied, in package machine (turns.go).
//
// Turns are agreed on by one replica set. When its members change they are counted anew, from
// a number that is higher than all before; a region that is away, is being filled, or runs
// a version that knows no turns stops them for all, and nothing is forgotten. Each turn is in
// the records that regions exchange anyway.

// defaultTurnEvery is Options.TurnEvery where nothing is said.
const defaultTurnEvery = 5 * time.Minute

// turn carries a table one step on in its turns.
func (m *Manager) turn(ctx context.Context, t *catalog.Table) error {
	self, set := t.Global.Members[m.options.Self], t.Global.Set()
	if !m.takesTurns() || !m.complete(t.Global) {
		return nil
	}
	if self.Turn.Set != set {
		return m.takeTurn(ctx, t, m.enter(t.Global, set))
	}
	if self.Turn.Began > self.Turn.Done {
		done, _, err := m.passed(ctx, t, self.Turn.Began)
		if err != nil || !done {
			return err
		}
		next := self.Turn
		next.Done = next.Began
		return m.takeTurn(ctx, t, next)
	}
	next, called, ok := nextTurn(t.Global, m.options.Self)
	if !ok {
		return nil
	}
	if !called && !awaitsBarrier(t.Global) {
		if due, err := m.turnDue(ctx, t); err != nil || !due {
			return err
		}
	}
	return m.takeTurn(ctx, t, next)
}

// takesTurns reports whether all nodes of this region know turns: others would drop them when
// they write the record anew.
func (m *Manager) takesTurns() bool {
	return m.options.Catalog.State().Region.Level >= command.SixthLevel
}

// complete reports whether a table has several replicas, and all have everything.
func (m *Manager) complete(g *catalog.Global) bool {
	return g.Shared(m.options.Self) && g.Complete(m.options.Self)
}

// apart is how far a count of turns begins from all that are known, since a region that was
// put back may not know the last ones. It is 16 ms.
const apart = 1 << 20

// enter is this region's first turn in a replica set. It is none for the partitions.
func (m *Manager) enter(g *catalog.Global, set string) catalog.Turn {
	last := g.Members[m.options.Self].Turn
	base := uint64(g.Next(m.options.Self, m.options.Now().UnixMilli()).Time) + apart
	after := last.After
	if last.Done > last.Base {
		after = last.Done
	}
	return catalog.Turn{Set: set, Base: base, Began: base, Done: base, After: after}
}

// nextTurn is the turn that a region takes next, if all are ready for it. called says that
// another one has begun it.
func nextTurn(g *catalog.Global, region string) (next catalog.Turn, called, ok bool) {
	next = g.Members[region].Turn
	first := uint64(0)
	for _, member := range g.Members {
		if !member.Present {
			continue
		}
		if member.Turn.Set != next.Set {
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

// turnDue reports whether this region has deletions to forget, and the last turn was a while ago.
func (m *Manager) turnDue(ctx context.Context, t *catalog.Table) (bool, error) {
	now := time.Now()
	m.mu.Lock()
	last, ok := m.mu.turned[t.ID]
	due := ok && now.Sub(last) >= m.options.TurnEvery
	if due || !ok {
		m.mu.turned[t.ID] = now
	}
	m.mu.Unlock()
	if !due {
		return false, nil
	}
	_, tombstones, err := m.passed(ctx, t, 0)
	return tombstones > 0, err
}

// passed reports whether all that was changed before a turn has reached all other regions,
// and how many tombstones there are.
func (m *Manager) passed(ctx context.Context, t *catalog.Table, turn uint64) (done bool, tombstones int64, err error) {
	done = len(t.Partitions) > 0
	set := t.Global.Set()
	for _, region := range t.Global.Others(m.options.Self) {
		statuses, err := m.options.Progress(ctx, t.Global.ID, region)
		if err != nil {
			return false, 0, err
		}
		passed := map[uint64]bool{}
		for _, st := range statuses {
			passed[st.Group] = passed[st.Group] || st.Set == set && st.Passed >= turn
			tombstones += st.Tombstones
		}
		for _, p := range t.Partitions {
			done = done && passed[uint64(p.Group)]
		}
	}
	return done, tombstones, nil
}

// takeTurn records a turn of this region, unless something has changed meanwhile.
func (m *Manager) takeTurn(ctx context.Context, t *catalog.Table, next catalog.Turn) error {
	last := t.Global.Members[m.options.Self]
	return m.update(ctx, t, func(t *catalog.Table) error {
		self := t.Global.Members[m.options.Self]
		if self.Version != last.Version || self.Turn != last.Turn || t.Global.Set() != next.Set || !m.complete(t.Global) {
			return errUnchanged
		}
		self.Turn = next
		t.Global.Members[m.options.Self] = self
		return nil
	})
}

// noteReturn notes that this region has a new membership, with the table that it had before: it
// was put back to an earlier copy, say. Deletions may be forgotten that it has missed.
func (m *Manager) noteReturn(before, after *catalog.Global) {
	self := after.Members[m.options.Self]
	if self.Present && self.Version != before.Members[m.options.Self].Version {
		self.Again = true
		after.Members[m.options.Self] = self
	}
}
