package expr

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
)

// assigner computes the values that an update assigns. It knows the size of a value
// before it builds it: a short expression can describe gigabytes.
type assigner struct {
	item    item.Item
	legacy  bool
	work    Work
	extents map[identity]extent
}

// extent is the Size and Depth of a value.
type extent struct{ size, depth int }

// term is a value that may not be built yet.
type term struct {
	extent
	value item.Value
	// tail holds lists to append to value, or one set to add to it or subtract from it.
	tail     []item.Value
	subtract bool
}

// build returns the value of t.
func (t *term) build() item.Value {
	switch {
	case len(t.tail) == 0:
		return t.value
	case t.subtract:
		return t.value.Minus(t.tail[0])
	case t.value.IsSet():
		return t.value.Union(t.tail[0])
	}
	lists := append(make([][]item.Value, 0, 2), t.value.Elems())
	for _, list := range t.tail {
		lists = append(lists, list.Elems())
	}
	return item.List(slices.Concat(lists...))
}

// concat is list a followed by list b.
func concat(a, b term) term {
	a.size += b.size - item.List(nil).Size()
	a.depth = max(a.depth, b.depth)
	a.tail = append(append(a.tail, b.value), b.tail...)
	return a
}

// term measures a value, a large one only once.
func (s *assigner) term(v item.Value) term {
	id := identityOf(&v)
	e, known := s.extents[id]
	if !known {
		e = extent{v.Size(), v.Depth()}
	}
	s.work += visitWork
	if !known && id != (identity{}) {
		w := cost(&v, 2*visitWork)
		if s.work += w; w >= cacheWork {
			if s.extents == nil {
				s.extents = make(map[identity]extent)
			}
			s.extents[id] = e
		}
	}
	return term{extent: e, value: v}
}

// result is what an action leaves at its path; the zero Value for nothing. The size
// of a changed set is a lower bound.
func (s *assigner) result(a *action) (term, error) {
	switch a.verb {
	case verbSet:
		return s.eval(&a.value)
	case verbRemove:
		return s.term(item.Value{}), nil
	}
	old, _ := s.item.At(a.path)
	v := a.value.value
	switch {
	case old.IsZero() && a.verb == verbDelete:
		return s.term(item.Value{}), nil
	case old.IsZero():
		return s.term(v), nil
	case old.Kind() != v.Kind():
	case v.IsSet() && a.verb == verbDelete:
		return term{extent: extent{depth: 1}, value: old, tail: []item.Value{v}, subtract: true}, nil
	case v.IsSet():
		t := s.term(old)
		t.size, t.tail = max(t.size, s.term(v).size), []item.Value{v}
		return t, nil
	case v.Kind() == item.N && a.verb == verbAdd:
		return s.number(old.Number().Add(v.Number()))
	case v.Kind() == item.L && a.verb == verbAdd && s.legacy:
		return concat(s.term(old), s.term(v)), nil
	}
	if s.legacy {
		return term{}, storage.Validationf("Type mismatch for attribute to update")
	}
	return term{}, wrongType()
}

// eval is the value of an operand.
func (s *assigner) eval(o *operand) (term, error) {
	switch o.kind {
	case operandValue:
		return s.term(o.value), nil
	case operandPath:
		v, ok := s.item.At(o.path)
		if !ok {
			return term{}, storage.Validationf(
				"The provided expression refers to an attribute that does not exist in the item")
		}
		return s.term(v), nil
	case operandIfNotExists:
		if v, ok := s.item.At(o.args[0].path); ok {
			return s.term(v), nil
		}
		return s.eval(&o.args[1])
	}
	a, err := s.eval(&o.args[0])
	if err != nil {
		return term{}, err
	}
	b, err := s.eval(&o.args[1])
	if err != nil {
		return term{}, err
	}
	switch kind := a.value.Kind(); {
	case kind != b.value.Kind():
	case o.kind == operandListAppend && kind == item.L:
		return concat(a, b), nil
	case o.kind == operandPlus && kind == item.N:
		return s.number(a.value.Number().Add(b.value.Number()))
	case o.kind == operandMinus && kind == item.N:
		return s.number(a.value.Number().Sub(b.value.Number()))
	}
	return term{}, wrongType()
}

func (s *assigner) number(n item.Number, err error) (term, error) {
	if err != nil {
		return term{}, err
	}
	return s.term(item.Num(n)), nil
}

func wrongType() error {
	return storage.Validationf("An operand in the update expression has an incorrect data type")
}
