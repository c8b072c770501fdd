package identity

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// conflicted marks a user or role to which a merge might have given access that neither region allowed. It has
// none until an operator resolves the conflict.
const conflicted = "conflict"

// Merge returns the directory with the changes of both d and other, the whole state of another region. Unlike With,
// it lets no user or role do what it could do in neither, and lets no version number stand for two documents. Through
// the roles that it may assume, only the Allows of both add up.
//
// Its own decisions are ordinary writes, so a region that only applies With converges with it.
func (d *Directory) Merge(other *Directory) *Directory {
	merged := d.With(slices.Collect(other.All())...)
	repairs := d.mergeMembers(other)
	for id, e := range merged.entities {
		switch {
		case e.Deleted():
		case e.Kind() == Policy && d.entities[id] != nil && other.entities[id] != nil:
			if repaired := e.renumber(d.entities[id], other.entities[id]); repaired != e {
				repairs = append(repairs, repaired)
			}
		case e.holdsPolicies() && !e.Conflicted() && !merged.isSafe(e, d, other):
			repairs = append(repairs, e.withConflict())
		}
	}
	merged, repairs = merged.With(repairs...), nil
	for _, e := range merged.unsafeCallers(d, other) {
		repairs = append(repairs, e.withConflict())
	}
	return merged.With(repairs...)
}

// withConflict uses a version that depends on no clock, so regions that find the same conflict need only one resolution.
func (e *Entity) withConflict() *Entity {
	d := Draft{entity: e}
	d.put(conflicted, attribute{Version: e.state.Attributes[conflicted].Version + 2})
	return d.finish()
}

func (e *Entity) holdsPolicies() bool { return e.Kind() == User || e.Kind() == Role }

// Conflicted reports whether a user or role has no access because of a merge.
func (e *Entity) Conflicted() bool { return e.Has(conflicted) }

// Resolve accepts the merged state of a user or role.
func (d *Draft) Resolve() {
	if old, ok := d.current(conflicted); ok {
		d.put(conflicted, attribute{Version: old.Version + 1, Removed: true})
	}
}

// isSafe reports whether d allows a user or role only what one of the directories allows from which it was merged.
func (d *Directory) isSafe(e *Entity, sources ...*Directory) bool {
	if slices.ContainsFunc(sources, func(source *Directory) bool { return d.agreesWith(source, e) }) {
		return true
	}
	var before []permissions
	for _, source := range sources {
		old := source.entities[e.ID()]
		if old == nil {
			continue
		}
		if d.losesDeny(e, source, old) {
			return false
		}
		// One that stays displaced is compared too, because it gets its access when it is renamed.
		if _, err := source.Principal(old); err == nil || d.displaced[e.ID()] && !old.Conflicted() {
			before = append(before, source.permissions(old))
		}
	}
	return d.permissions(e).within(before, d.isTested)
}

// agreesWith reports whether source has a user or role, and its policies, as d does.
func (d *Directory) agreesWith(source *Directory, e *Entity) bool {
	same := func(id string) bool { return d.hashOf(id) == source.hashOf(id) }
	if !same(e.ID()) || source.displaced[e.ID()] && !d.displaced[e.ID()] {
		return false
	}
	for id := range e.All(Attached) {
		if !same(id) {
			return false
		}
	}
	return true
}

func (d *Directory) hashOf(id string) uint64 {
	if e := d.entities[id]; e != nil {
		return e.hash
	}
	return 0
}

// losesDeny reports whether a policy with a Deny has been deleted while source attached it.
func (d *Directory) losesDeny(e *Entity, source *Directory, old *Entity) bool {
	policies, _ := source.Policies(old)
	return slices.ContainsFunc(policies, func(p *Entity) bool {
		return e.Has(Attached+p.ID()) && d.ByID(p.ID()).Deleted() && compare(nil, readStatements(p.DefaultVersion().Document)) == lifted
	})
}

// renumber retires each version number of a merged policy that a and b have given to different documents, and gives
// those documents new numbers.
func (e *Entity) renumber(a, b *Entity) *Entity {
	if a.hash == b.hash {
		return e
	}
	d := Draft{entity: e}
	var moved []attribute
	for id := range e.All(version) {
		name := version + id
		if a.Has(name) && b.Has(name) && a.Get(name) != b.Get(name) {
			moved = append(moved, a.state.Attributes[name], b.state.Attributes[name])
			d.put(name, attribute{Version: nextGeneration(e.state.Attributes[name].Version), Removed: true})
		}
	}
	slices.SortFunc(moved, func(x, y attribute) int {
		return cmp.Or(cmp.Compare(x.Version, y.Version), cmp.Compare(x.Value, y.Value))
	})
	current, last, kept := e.DefaultVersion(), e.lastVersion(), slices.Collect(maps.Values(d.finish().All(version)))
	for _, document := range moved {
		if !slices.Contains(kept, document.Value) {
			last, kept = last+1, append(kept, document.Value)
			d.put(version+"v"+strconv.Itoa(last), document)
		}
	}
	if _, exists := d.current(version + current.ID); len(moved) > 0 && !exists {
		for _, v := range d.finish().Versions() {
			if v.ID != current.ID && v.Document == current.Document {
				d.put(defaultVersion, attribute{Value: v.ID + " " + v.Document, Version: e.state.Attributes[defaultVersion].Version + 1})
				break
			}
		}
	}
	return d.finish()
}

// PreferRemovals returns changes to d in which each new removal of a policy, an attachment, a tag or a version beats
// all writes that other regions make without knowing of it, even later ones.
func (d *Directory) PreferRemovals(changes []*Entity) []*Entity {
	changes = slices.Clone(changes)
	for i, e := range changes {
		old, draft := d.entities[e.ID()], Draft{entity: e}
		for name, a := range e.state.Attributes {
			if a.Removed && old != nil && old.Has(name) && hasAnyPrefix(name, Inline, Attached, tag, version, grant) {
				draft.put(name, attribute{Version: nextGeneration(a.Version), Removed: true})
			}
		}
		changes[i] = draft.finish()
	}
	return changes
}

func hasAnyPrefix(name string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Outcome returns a hash of the users, roles and policies on which it depends whether merging some entities was safe, as
// they are in d: the users and roles that the entities affect, those that might assume them or be assumed, and their policies.
func (d *Directory) Outcome(entities []*Entity) (sum uint64) {
	changed, included := map[string]bool{}, map[string]bool{}
	for _, e := range entities {
		changed[e.ID()] = true
	}
	include := func(matches func(e *Entity, ids []string) bool) (kinds map[Kind]bool) {
		kinds = map[Kind]bool{}
		for _, e := range d.byName {
			if ids := append(slices.Collect(maps.Keys(e.All(Attached))), e.ID()); matches(e, ids) {
				kinds[e.Kind()] = true
				for _, id := range ids {
					included[id] = true
				}
			}
		}
		return kinds
	}
	affected := include(func(_ *Entity, ids []string) bool {
		return slices.ContainsFunc(ids, func(id string) bool { return changed[id] })
	})
	if affected[User] || affected[Role] {
		included[testedID] = true
		include(func(e *Entity, _ []string) bool { return e.Kind() == Role || e.Kind() == User && affected[Role] })
	}
	for member, own := range byMember(entities) {
		if member != "" {
			sum, included[testedID] = sum+d.In(member).Outcome(own), true
		}
	}
	for id := range included {
		sum += d.hashOf(id)
	}
	return sum
}

// Order divides the result of Changes, for when it cannot be stored at once. If together is stored atomically, no state
// on the way allows more than both d and the result: first only revokes keys and adds policies that nobody has yet, and
// last only adds users, roles and keys.
func (d *Directory) Order(changes []*Entity) (first, together, last []*Entity) {
	all := d.With(changes...)
	for _, change := range changes {
		member, e := change.Unwrap()
		next := all.In(member)
		isNew := d.entities[change.ID()] == nil && e.Kind() != Settings && !next.displaced[e.ID()] && next.Displaced(e) == nil
		switch {
		case change.IsRevokedKey(), isNew && e.Kind() == Policy && !e.Deleted():
			first = append(first, change)
		case isNew:
			last = append(last, change)
		default:
			together = append(together, change)
		}
	}
	return first, together, last
}
