package crdt

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// ChangeKind says what an update does to an attribute. Kinds are stored in locks.
type ChangeKind uint8

// The kinds of change.
const (
	// Assign sets or removes the attribute.
	Assign ChangeKind = iota
	// Key confirms a key attribute.
	Key
	// Increment adds to a counter.
	Increment
	// Modify computes the attribute from its previous value. It requires Rules.Revised.
	Modify
)

// Change is what an update does to one top-level attribute.
type Change struct {
	Name string
	Kind ChangeKind
	// Delta is added to the counter, or to Initial if that is missing.
	Delta, Initial item.Number
}

// Describe lists the changes of an update, which may be nil, that has turned before into after. It
// returns nil if the update is to replace the whole item.
func (r Rules) Describe(u *expr.Update, key item.Encoded, before, after item.Item, counters []string) []Change {
	var targets []expr.Target
	if u != nil {
		targets = u.Targets(before)
	}
	changes := make([]Change, 0, len(targets)+2)
	for _, t := range targets {
		change := Change{Name: t.Name}
		switch counter := slices.Contains(counters, t.Name); {
		case counter && t.Increment:
			change.Kind, change.Delta, change.Initial = Increment, t.Delta, t.Initial
		case !r.Revised:
		case counter && t.Default && after.Get(t.Name).Kind() == item.N:
			change.Kind, change.Initial = Increment, after.Get(t.Name).Number()
		case !t.Blind && !before.Get(t.Name).IsZero():
			change.Kind = Modify
		}
		changes = append(changes, change)
	}
	// An update that only removes attributes creates no item, so it does not write the key.
	if len(targets) == 0 || slices.ContainsFunc(targets, func(t expr.Target) bool { return !t.Removed }) {
		fields, _ := key.Fields()
		for fields.Next() {
			changes = append(changes, Change{Name: string(fields.Name), Kind: Key})
		}
	}
	size := 0
	for _, change := range changes {
		size += len(change.Name) + 1
	}
	if size == 0 || size > limits.MaxWrittenMetadataBytes {
		return nil
	}
	return changes
}
