package catalog

import (
	"bytes"
	"cmp"
	"slices"
)

// assemble fills in the fields of tables that come from other records: partitions, hidden tables,
// policies and replicated settings. It leaves alone the tables that no change affects.
func (b *builder) assemble() {
	for id := range b.groupsOf {
		b.staleIDs[id] = true
	}
	for id := range b.staleIDs {
		b.unshare(b.tables[id])
		b.unshare(b.Past[id])
	}
	for name := range b.staleNames {
		if kind, id := splitKey(name); kind == pastPrefix {
			b.unshare(b.Past[id])
		}
		b.unshare(b.Tables[name])
	}
	for t := range b.unfinished {
		b.attachSettings(t)
	}
	b.attachPartitions()
	b.attachIndexTables()
	if len(b.Pending) == 0 {
		b.Pending = nil
	}
	if len(b.IndexTables) == 0 {
		b.IndexTables = nil
	}
}

// unshare replaces a table of the old state, which may be nil, with an unfinished copy.
func (b *builder) unshare(old *Table) {
	if old == nil || b.unfinished[old] {
		return
	}
	t := new(*old)
	t.Partitions, t.Retired, t.IndexTables, t.Policies = nil, nil, nil, nil
	b.unfinished[t] = true
	if b.tables[t.ID] == old {
		put(b, &b.tables, t.ID, t)
	}
	switch old {
	case b.System:
		b.System = t
	case b.Tables[t.Name]:
		put(b, &b.Tables, t.Name, t)
	case b.Past[t.ID]:
		put(b, &b.Past, t.ID, t)
	case b.IndexTables[t.ID]:
		put(b, &b.IndexTables, t.ID, t)
		b.unshare(b.tables[t.IndexOf.TableID])
	}
}

func (b *builder) attachSettings(t *Table) {
	name := t.Name
	if b.Tables[name] != t {
		name = pastPoliciesName(t.ID)
	}
	if p := b.policies[name]; p != nil && p.TableID == t.ID {
		t.Policies = p.Policies
	}
	if t.Global == nil {
		return
	}
	t.Global = new(*t.Global) // which the old state may have too
	t.Global.Each = nil
	if s := b.shared[name]; s != nil && s.TableID == t.ID {
		t.Global.Each = s.Each
	}
}

func (b *builder) attachIndexTables() {
	for _, hidden := range b.IndexTables {
		if base := b.tables[hidden.IndexOf.TableID]; b.unfinished[base] {
			base.IndexTables = append(slices.Clip(base.IndexTables), hidden)
			slices.SortFunc(base.IndexTables, func(a, b *Table) int {
				return cmp.Or(cmp.Compare(a.IndexOf.IndexID, b.IndexOf.IndexID), cmp.Compare(a.ID, b.ID))
			})
		}
	}
}

func (b *builder) attachPartitions() {
	created := map[string]*Table{}
	for t := range b.unfinished {
		if b.TableOf(t.ID) != t {
			continue // a deleted table whose ID is in use again
		}
		if old := b.old.TableOf(t.ID); old != nil {
			b.updatePartitions(t, old)
		} else {
			created[t.ID] = t
		}
	}
	if len(created) == 0 {
		return
	}
	// Partitions may precede their table's record, so those of this change need not be all.
	for _, p := range b.Groups {
		if t := created[p.TableID]; t != nil {
			list, _ := t.listOf(p)
			*list = append(*list, p)
		}
	}
	for _, t := range created {
		slices.SortFunc(t.Partitions, byRange)
		slices.SortFunc(t.Retired, byGroup)
		t.clipPartitions()
	}
}

// updatePartitions gives t the partitions of its previous version, with the changes since.
func (b *builder) updatePartitions(t, old *Table) {
	t.Partitions, t.Retired = old.Partitions, old.Retired
	if len(b.groupsOf[t.ID]) == 0 {
		return
	}
	t.Partitions, t.Retired = slices.Clone(t.Partitions), slices.Clone(t.Retired)
	for _, id := range b.groupsOf[t.ID] {
		if p := b.old.Groups[id]; p != nil {
			list, order := t.listOf(p)
			if i, found := slices.BinarySearchFunc(*list, p, order); found {
				*list = slices.Delete(*list, i, i+1)
			}
		}
		if p := b.Groups[id]; p != nil && p.TableID == t.ID {
			list, order := t.listOf(p)
			i, _ := slices.BinarySearchFunc(*list, p, order)
			*list = slices.Insert(*list, i, p)
		}
	}
	t.clipPartitions()
}

// listOf returns the list that a partition belongs in, and its order.
func (t *Table) listOf(p *Partition) (*[]*Partition, func(a, b *Partition) int) {
	if p.Retired() {
		return &t.Retired, byGroup
	}
	return &t.Partitions, byRange
}

func byGroup(a, b *Partition) int { return cmp.Compare(a.Group, b.Group) }
func byRange(a, b *Partition) int { return cmp.Or(bytes.Compare(a.Lo, b.Lo), byGroup(a, b)) }

// clipPartitions makes appending to the shared lists safe, and the empty ones nil.
func (t *Table) clipPartitions() {
	for _, list := range [...]*[]*Partition{&t.Partitions, &t.Retired} {
		if *list = slices.Clip(*list); len(*list) == 0 {
			*list = nil
		}
	}
}
