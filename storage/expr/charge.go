package expr

import "github.com/roundtabledb/roundtable/storage/item"

// Charge is how many bytes the SET clauses of u bring: for each the name of the
// attribute and the values that it is given, at every use. DynamoDB refuses an
// UpdateItem that brings more than an item may have, however small the item is that
// it leaves. What AttributeUpdates asks for is not counted.
func (u *Update) Charge() int {
	if u.legacy {
		return 0
	}
	n := 0
	var sizes memo
	for i := range u.actions {
		if a := &u.actions[i]; a.verb == verbSet {
			n += len(a.path[0].Name) + a.value.charge(&sizes)
		}
	}
	return n
}

func (o *operand) charge(sizes *memo) int {
	if o.kind == operandValue {
		return sizes.of(o.value, item.Value.Size)
	}
	n := 0
	for i := range o.args {
		n += o.args[i].charge(sizes)
	}
	return n
}

// AssignedScalars is the top-level attributes that u sets to a given string, number or
// binary value, whatever the item is.
func (u *Update) AssignedScalars() item.Item {
	var attrs []item.Attribute
	for i := range u.actions {
		a := &u.actions[i]
		if k := a.value.value.Kind(); a.verb == verbSet && len(a.path) == 1 && (k == item.S || k == item.N || k == item.B) {
			attrs = append(attrs, item.Attribute{Name: a.path[0].Name, Value: a.value.value})
		}
	}
	return item.NewItem(attrs...)
}
