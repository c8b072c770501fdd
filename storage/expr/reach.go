package expr

import (
	"cmp"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
)

// maxReaches limits the key ranges that are derived from a condition. A condition with more requires a full scan.
const maxReaches = 300

// KeyRange is a key range in which items may satisfy a condition: a partition key, and a conjunction of comparisons on
// the sort key.
type KeyRange struct {
	Partition item.Value
	Sort      []KeyTerm
	// Loose says that the condition also excludes sort keys here, by NOT or <>.
	Loose bool
}

// alternative is a conjunction of key terms that a part of a condition implies.
type alternative struct {
	terms []KeyTerm
	loose bool
}

// KeyRanges returns the key ranges of a table or index that can hold items which satisfy c. A zero sort means that
// there is no sort key. nil and false mean that any item may match. Items in the ranges need not satisfy c. If a
// key is compared with a value that it cannot have, the ranges are returned together with the error.
func (c *Condition) KeyRanges(partition, sort KeyName) ([]KeyRange, bool, error) {
	if c == nil {
		return nil, false, nil
	}
	var places []KeyRange
	var invalid error
	for _, a := range alternatives(&c.root, partition.Name, sort.Name) {
		place, possible, err := a.place(partition, sort)
		if place.Partition.IsZero() {
			return nil, false, invalid // for a full scan, the types of further keys are not checked
		}
		invalid = cmp.Or(invalid, err)
		if possible {
			places = append(places, place)
		}
	}
	return places, true, invalid
}

// KeyTypeError is the error of KeyRanges for a key attribute that is compared with a value of
// another type.
type KeyTypeError struct{ Name string }

func (e *KeyTypeError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the validation error that clients see.
func (e *KeyTypeError) Unwrap() error {
	return storage.Validationf("Key attribute's data type should match its data type in table's schema: Key %s", e.Name)
}

// place returns the key range of a. possible is false if a requires one attribute to equal two values.
func (a *alternative) place(partition, sort KeyName) (place KeyRange, possible bool, err error) {
	place.Loose, possible = a.loose, true
	equal := map[string]item.Value{}
	for _, t := range a.terms {
		key := partition
		if t.Name != partition.Name {
			key = sort
			place.Sort = append(place.Sort, t)
		}
		if err == nil && t.Value.Kind() != key.Kind {
			err = &KeyTypeError{key.Name}
		}
		err = cmp.Or(err, t.check(key))
		if t.Op != KeyEQ {
			continue
		}
		if known, ok := equal[t.Name]; ok && !known.Equal(t.Value) {
			possible = false
		}
		equal[t.Name] = t.Value
	}
	place.Partition = equal[partition.Name]
	return place, possible, err
}

// alternatives returns the constraints of p on the named attributes, as a disjunction: if p holds, so does at least
// one alternative.
func alternatives(p *predicate, names ...string) []alternative {
	anything := []alternative{{}}
	switch p.op {
	case opAnd:
		all := anything
		for i := range p.kids {
			all = product(all, alternatives(&p.kids[i], names...))
		}
		return all
	case opOr:
		var all []alternative
		for i := range p.kids {
			for _, a := range alternatives(&p.kids[i], names...) {
				if a.terms == nil {
					return []alternative{a} // it subsumes the other alternatives
				}
				all = append(all, a)
			}
		}
		if len(all) > maxReaches {
			return anything
		}
		return all
	case opNot, opNE:
		return []alternative{{loose: true}}
	}
	if !aboutKey(p, names) {
		return anything
	}
	if p.op != opIn {
		t, err := keyTerm(p)
		if err != nil || t.Op == 0 {
			return anything
		}
		return []alternative{{terms: []KeyTerm{t}}}
	}
	all := make([]alternative, 0, len(p.args)-1)
	for _, v := range p.args[1:] {
		all = append(all, alternative{terms: []KeyTerm{{Name: p.args[0].path[0].Name, Op: KeyEQ, Value: v.value}}})
	}
	return all
}

// product returns the alternatives of the conjunction of two conditions.
func product(a, b []alternative) []alternative {
	if len(a)*len(b) > maxReaches {
		return a
	}
	all := make([]alternative, 0, len(a)*len(b))
	for _, x := range a {
		for _, y := range b {
			terms := append(append([]KeyTerm{}, x.terms...), y.terms...)
			all = append(all, alternative{terms, x.loose || y.loose})
		}
	}
	return all
}

// aboutKey reports whether p compares one of the named attributes with values, in a way that key ranges can
// express.
func aboutKey(p *predicate, names []string) bool {
	if p.op > opIn && p.op != opBeginsWith {
		return false
	}
	paths := 0
	for i := range p.args {
		switch o := &p.args[i]; {
		case o.kind == operandValue:
		case o.kind != operandPath || len(o.path) != 1 || o.path[0].Name == "":
			return false
		case o.path[0].Name != names[0] && o.path[0].Name != names[1]:
			return false
		default:
			paths++
			if i > 0 && (p.op > opGE) {
				return false
			}
		}
	}
	return paths == 1
}
