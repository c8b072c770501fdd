package expr

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage/item"
)

// Target is a top-level attribute that an update writes.
type Target struct {
	Name string
	// Removed says that the update removes the whole attribute.
	Removed bool
	// Increment says that the update adds Delta to the attribute, or to Initial if that is missing.
	Increment      bool
	Delta, Initial item.Number
	// Default says that the update is SET a = if_not_exists(a, ...), and that the item lacks a.
	Default bool
	// Blind says that the update removes the whole attribute, or sets it to a constant.
	Blind bool
}

// Targets lists the attributes that u writes in an item, in order of name. It leaves out
// SET a = if_not_exists(a, ...) if the item has that attribute.
func (u *Update) Targets(it item.Item) []Target {
	targets := make([]Target, 0, len(u.actions))
	for i := range u.actions {
		a := &u.actions[i]
		t := Target{Name: a.path[0].Name}
		if len(a.path) == 1 {
			t.Default = a.verb == verbSet && a.value.kind == operandIfNotExists && a.value.args[0].path.Equal(a.path)
			if t.Default && !it.Get(t.Name).IsZero() {
				continue
			}
			t.Removed = a.verb == verbRemove
			t.Blind = t.Removed || a.verb == verbSet && a.value.kind == operandValue
			t.Delta, t.Initial, t.Increment = a.increment()
		}
		targets = append(targets, t)
	}
	slices.SortStableFunc(targets, func(a, b Target) int { return strings.Compare(a.Name, b.Name) })
	// Several actions on one attribute write parts of it, or repeat a name in AttributeUpdates.
	distinct := targets[:0]
	for _, t := range targets {
		if n := len(distinct); n > 0 && distinct[n-1].Name == t.Name {
			distinct[n-1] = Target{Name: t.Name}
		} else {
			distinct = append(distinct, t)
		}
	}
	return distinct
}

// increment recognizes an action that adds a constant to the number at its own path.
func (a *action) increment() (delta, initial item.Number, ok bool) {
	v := &a.value
	if a.verb == verbAdd {
		delta, ok = v.constant()
		return delta, initial, ok
	}
	if a.verb != verbSet || v.kind != operandPlus && v.kind != operandMinus {
		return delta, initial, false
	}
	counter, step := &v.args[0], &v.args[1]
	if v.kind == operandPlus && counter.kind == operandValue {
		counter, step = step, counter
	}
	if delta, ok = step.constant(); ok && counter.kind == operandIfNotExists {
		initial, ok = counter.args[1].constant()
		counter = &counter.args[0]
	}
	if v.kind == operandMinus {
		delta = delta.Neg()
	}
	if !ok || counter.kind != operandPath || !counter.path.Equal(a.path) {
		return item.Number{}, item.Number{}, false
	}
	return delta, initial, true
}

func (o *operand) constant() (item.Number, bool) {
	return o.value.Number(), o.kind == operandValue && o.value.Kind() == item.N
}
