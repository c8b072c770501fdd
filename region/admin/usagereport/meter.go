package usagereport

import (
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// meter counts what this node's requests use. It is safe for concurrent use.
type meter struct {
	counters sync.Map // *counter by table ID
}

type counter struct {
	sync.Mutex
	amounts
	// table is the latest record that a request used, and otherRegions follows from it.
	table        *catalog.Table
	otherRegions int
	// removed tells a request that found the counter just before its removal to make another.
	removed bool
}

var _ usage.Observer = (*meter)(nil)

// WantsKeys implements usage.Observer.
func (m *meter) WantsKeys(*catalog.Table) bool { return false }

// Observe implements usage.Observer.
func (m *meter) Observe(r *usage.Request) {
	for rest := r.Accesses; len(rest) > 0; {
		c := m.lock(rest[0].Table)
		for ; len(rest) > 0 && rest[0].Table == c.table; rest = rest[1:] {
			a := &rest[0]
			if !a.Write {
				c.ReadUnits += a.Units
				continue
			}
			c.WriteUnits += a.Units
			if r.Outcome == usage.Succeeded && a.Index == nil && !a.ConditionFailed && !a.ConditionCheck {
				c.ReplicatedBytes += float64(a.ItemBytes * c.otherRegions)
			}
		}
		c.Unlock()
	}
}

// lock returns the locked counter of a table.
func (m *meter) lock(t *catalog.Table) *counter {
	for {
		found, ok := m.counters.Load(t.ID)
		if !ok {
			found, _ = m.counters.LoadOrStore(t.ID, new(counter))
		}
		c := found.(*counter)
		if c.Lock(); !c.removed {
			if c.table != t {
				c.table, c.otherRegions = t, otherRegions(t)
			}
			return c
		}
		c.Unlock()
	}
}

// otherRegions counts the replicas of a table besides this one.
func otherRegions(t *catalog.Table) int {
	replicas := 0
	if t.Strong != nil {
		if replicas = len(t.Strong.Regions); slices.Contains(t.Strong.Regions, t.Strong.Witness) {
			replicas--
		}
	} else if t.Global != nil {
		for _, member := range t.Global.Members {
			if member.Present {
				replicas++
			}
		}
	}
	return max(replicas-1, 0)
}

// drain takes what was counted since the last call, and forgets the tables that were idle.
func (m *meter) drain(take func(*catalog.Table, amounts)) {
	for id, found := range m.counters.Range {
		c := found.(*counter)
		c.Lock()
		table, counted := c.table, c.amounts
		if c.amounts, c.removed = (amounts{}), counted == (amounts{}); c.removed {
			m.counters.Delete(id)
		}
		c.Unlock()
		if counted != (amounts{}) {
			take(table, counted)
		}
	}
}
