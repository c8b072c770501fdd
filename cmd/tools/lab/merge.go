package lab

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/item"
)

// The outcome of a merge is derived from the items alone, because running regions show nothing else.

func (t *Table) merges() bool {
	return t.tags[catalog.ConflictResolutionTag] == catalog.ResolveByAttribute
}

func (t *Table) isCounter(name string) bool {
	return slices.Contains(strings.Fields(t.tags[catalog.CountersTag]), name)
}

// agreement is what some regions held when they had converged.
type agreement struct {
	regions []*region
	holds   states
}

// commonState returns the last state of an item that all the regions held.
func (r *replay) commonState(regions []*region, p place) state {
	for _, a := range slices.Backward(r.agreements) {
		if !slices.ContainsFunc(regions, func(g *region) bool { return !slices.Contains(a.regions, g) }) {
			return a.holds[p]
		}
	}
	return state{}
}

func (s state) equal(t state) bool { return s.version == t.version && s.item.Equal(t.item) }

// attribute returns the zero Value if the item or the attribute is absent.
func (s state) attribute(name string) (v item.Value) {
	if s.item != nil {
		v, _, _ = s.item.Attribute(name) // the lab has encoded or decoded the item
	}
	return v
}

// branch is a state that a region reached before it received the writes of the others.
type branch struct {
	state
	region string
}

// branches returns the distinct states that differ from base, newest first.
func branches(regions []*region, apart map[string]states, p place, base state) (all []branch) {
	for _, g := range regions {
		s := apart[g.name][p]
		switch i := slices.IndexFunc(all, func(b branch) bool { return b.equal(s) }); {
		case i < 0 && !s.equal(base):
			all = append(all, branch{s, g.name})
		case i >= 0 && s.version.Region == g.name:
			all[i].region = g.name
		}
	}
	slices.SortStableFunc(all, func(a, b branch) int { return b.version.Compare(a.version) })
	return all
}

// judgeMerge describes concurrent writes of an item in a table with attribute-level merge. It
// reports false if there were none.
func (r *replay) judgeMerge(regions []*region, apart map[string]states, p place) (Conflict, bool) {
	base := r.commonState(regions, p)
	writes := branches(regions, apart, p, base)
	if len(writes) < 2 || !slices.ContainsFunc(writes, func(b branch) bool { return b.item != nil }) {
		return Conflict{}, false
	}
	result := regions[0].holds[p]
	c := Conflict{Table: p.table.Name, Lost: []Write{}, LostAttributes: map[string][]string{}}
	for _, name := range attributeNames(p.table, base, writes) {
		for _, b := range losers(p.table, name, base, writes, result) {
			c.LostAttributes[b.region] = append(c.LostAttributes[b.region], name)
		}
	}
	for _, b := range writes {
		if c.LostAttributes[b.region] != nil {
			c.Lost = append(c.Lost, Write{Region: b.region, Item: r.text(p, b.state), Why: "replaced by a concurrent write"})
		}
	}
	won := slices.IndexFunc(writes, func(b branch) bool { return b.item.Equal(result.item) && c.LostAttributes[b.region] == nil })
	if won >= 0 && len(c.Lost) == len(writes)-1 {
		c.Won = Write{Region: writes[won].region, Item: r.text(p, result)}
	} else {
		c.Merged = r.text(p, result)
	}
	return c, true
}

// attributeNames lists the attributes that any of the states has, except the key.
func attributeNames(t *Table, base state, writes []branch) []string {
	names := map[string]bool{}
	for _, b := range append([]branch{{state: base}}, writes...) {
		if b.item == nil {
			continue
		}
		it, _ := b.item.Decode() // the lab has encoded or decoded the item
		for _, a := range it.All() {
			names[a.Name] = true
		}
	}
	for _, name := range t.keyNames() {
		delete(names, name)
	}
	return slices.Sorted(maps.Keys(names))
}

// losers returns the branches whose change of an attribute is not part of the result.
func losers(t *Table, name string, base state, writes []branch, result state) []branch {
	before, after := base.attribute(name), result.attribute(name)
	changed := slices.DeleteFunc(slices.Clone(writes), func(b branch) bool { return b.attribute(name).Equal(before) })
	if t.isCounter(name) && after.Kind() == item.N {
		if n := countedChanges(name, before, after, changed); n > 0 {
			return changed[n:]
		}
		if !slices.ContainsFunc(writes, func(b branch) bool { return b.attribute(name).Equal(after) }) {
			return nil // a sum, on a base value that the items do not show
		}
	}
	return slices.DeleteFunc(changed, func(b branch) bool { return b.attribute(name).Equal(after) })
}

// countedChanges returns how many of the newest changes add up to a counter's value, or 0 if none
// do. An assignment replaces the changes before it, so those that count are always the newest.
func countedChanges(name string, before, after item.Value, changed []branch) (counted int) {
	total := before.Number()
	for i, b := range changed {
		delta, err := b.attribute(name).Number().Add(before.Number().Neg())
		if err == nil {
			total, err = total.Add(delta)
		}
		if err != nil {
			break
		}
		if total.Cmp(after.Number()) == 0 {
			counted = i + 1
		}
	}
	return counted
}

// incrementTimeout is how long the lab waits for an increment before it reports it as lost.
const incrementTimeout = 15 * time.Second

// awaitIncrements waits while a counter lacks a change. Without versions, regions that have each
// added the same number look converged before they have received each other's write.
func (r *replay) awaitIncrements(ctx context.Context, apart map[string]states) error {
	if r.options.Control != nil {
		return nil
	}
	deadline := time.Now().Add(incrementTimeout)
	return until(ctx, "increments to replicate", func(ctx context.Context) (bool, error) {
		if !slices.ContainsFunc(r.judge(apart), r.losesCounter) || time.Now().After(deadline) {
			return true, nil
		}
		return false, r.settle(ctx)
	})
}

func (r *replay) losesCounter(c Conflict) bool {
	for _, names := range c.LostAttributes {
		if slices.ContainsFunc(names, r.scenario.table(c.Table).isCounter) {
			return true
		}
	}
	return false
}
