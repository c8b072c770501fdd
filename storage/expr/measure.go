package expr

import (
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// MaxInlineWeight is the Weight up to which looking for repeated names and values costs
// more than writing them out.
const MaxInlineWeight = 4 << 10

// Trees is the expressions of one operation. Any of them may be nil.
type Trees struct {
	Condition  *Condition
	Update     *Update
	Projection *Projection
}

// Weight estimates the cost of the trees in version 1 of the encoding, in bytes, without
// encoding them. It counts names and values at every use, each with at least its encoded
// length. It stops counting once the result exceeds limit.
func (t Trees) Weight(limit int) int {
	weight := 0
	t.walk(func(name string, v *item.Value) {
		switch {
		case weight > limit:
		case v == nil:
			weight += limits.Expansion + len(name)
		default:
			weight += weightOf(v)
		}
	})
	return weight
}

// weightOf charges even a one-byte NULL in full, because every element takes the same
// memory once it is decoded.
func weightOf(v *item.Value) int {
	weight := limits.Expansion + len(v.Str())
	if v.Kind() == item.N {
		weight += v.Number().Size()
	}
	elems, attrs := v.Elems(), v.Doc().All()
	for i := range elems {
		weight += weightOf(&elems[i])
	}
	for i := range attrs {
		weight += limits.Expansion + len(attrs[i].Name) + weightOf(&attrs[i].Value)
	}
	return weight
}

// Size is the size of the names and values in the trees by DynamoDB's rules. One that is
// used several times counts once.
func (t Trees) Size() int {
	size := 0
	names, values := numbering[string]{}, numbering[valueKey]{}
	t.walk(func(name string, v *item.Value) {
		if v == nil {
			if _, repeated := names.add(name); !repeated {
				size += len(name)
			}
		} else if _, repeated := values.add(valueKeyOf(*v)); !repeated {
			size += v.Size()
		}
	})
	return size
}

// A visitor is called for each use of a value and, with a nil value, of a name.
type visitor func(name string, v *item.Value)

func (t Trees) walk(visit visitor) {
	if t.Condition != nil {
		visit.predicate(&t.Condition.root)
	}
	if t.Update != nil {
		for i := range t.Update.actions {
			visit.path(t.Update.actions[i].path)
			visit.operand(&t.Update.actions[i].value)
		}
	}
	for _, path := range t.Projection.Paths() {
		visit.path(path)
	}
}

func (visit visitor) predicate(p *predicate) {
	for i := range p.kids {
		visit.predicate(&p.kids[i])
	}
	for i := range p.args {
		visit.operand(&p.args[i])
	}
}

func (visit visitor) operand(o *operand) {
	if o.kind == operandValue {
		visit("", &o.value)
	}
	visit.path(o.path)
	for i := range o.args {
		visit.operand(&o.args[i])
	}
}

func (visit visitor) path(path item.Path) {
	for _, step := range path {
		if step.IsName() {
			visit(step.Name, nil)
		}
	}
}

// memo remembers a measure of containers, so that one that is used many times is
// traversed once.
type memo map[valueKey]int

func (m *memo) of(v item.Value, measure func(item.Value) int) int {
	id := valueKeyOf(v)
	if id.length == 0 {
		return measure(v)
	}
	n, known := (*m)[id]
	if !known {
		if *m == nil {
			*m = memo{}
		}
		n = measure(v)
		(*m)[id] = n
	}
	return n
}
