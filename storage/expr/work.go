package expr

import "github.com/roundtabledb/roundtable/storage/item"

// Work counts the cost of evaluation without a clock: a unit is roughly a nanosecond.
// Apply decides by it from cluster version 7 on, so a change in how it is counted
// needs a new cluster version.
type Work int64

// Unlimited stands for no limit.
const Unlimited Work = 0

// A byte of text costs one unit.
const (
	visitWork = 16  // to look at a value
	buildWork = 128 // to decode or encode a value
	// cacheWork is the cost from which a result is worth remembering.
	cacheWork = 4 << 10
)

// AddItem counts the cost of decoding or encoding an item.
func (w *Work) AddItem(it item.Item) {
	v := item.Map(it)
	*w += cost(&v, buildWork)
}

// cost is the work for all of v, given the work for each value in it.
func cost(v *item.Value, each Work) Work {
	w := each + Work(len(v.Str()))
	elems, attrs := v.Elems(), v.Doc().All()
	for i := range elems {
		w += cost(&elems[i], each)
	}
	for i := range attrs {
		w += Work(len(attrs[i].Name)) + cost(&attrs[i].Value, each)
	}
	return w
}

// identity names a non-empty list, set or map by its memory. An expression may refer
// to one large value hundreds of times; values are immutable, so what was computed
// for it stays true. Other values have the zero identity.
type identity struct {
	elems *item.Value
	attrs *item.Attribute
}

func identityOf(v *item.Value) (id identity) {
	if elems := v.Elems(); len(elems) > 0 {
		id.elems = &elems[0]
	} else if attrs := v.Doc().All(); len(attrs) > 0 {
		id.attrs = &attrs[0]
	}
	return id
}

// equal is item.Value.Equal, and counts what it looks at.
func (w *Work) equal(a, b *item.Value) bool {
	*w += visitWork
	if a.Kind() != b.Kind() || len(a.Str()) != len(b.Str()) || len(a.Elems()) != len(b.Elems()) || a.Doc().Len() != b.Doc().Len() {
		return false
	}
	*w += Work(len(a.Str()))
	for i, x, y := 0, a.Elems(), b.Elems(); i < len(x); i++ {
		if !w.equal(&x[i], &y[i]) {
			return false
		}
	}
	for i, x, y := 0, a.Doc().All(), b.Doc().All(); i < len(x); i++ {
		*w += Work(len(x[i].Name))
		if x[i].Name != y[i].Name || !w.equal(&x[i].Value, &y[i].Value) {
			return false
		}
	}
	return a.Str() == b.Str() && a.Bool() == b.Bool() && a.Number() == b.Number()
}
