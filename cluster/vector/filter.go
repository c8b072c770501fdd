package vector

import (
	"math"
	"math/bits"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// filter is a search condition, or a part of it. Negations are moved to the tests of single attributes.
type filter interface {
	// mayMatch tells which entries' items can match, as ann.Query.Match. It is exact for entries with long labels,
	// except in tests of numbers for equality.
	mayMatch(labels []uint64) uint64
	// covers returns alternative sets of long labels, one of which every matching item has. It may return none.
	covers() []ann.Cover
	matches(it item.Encoded) bool
}

// filterOf returns the conditions of a checked query on the filter attributes, or nil if it has none.
func filterOf(q *Query) filter {
	var conditions []expr.SearchCondition
	for fields, _ := q.Equal.Fields(); fields.Next(); {
		v, _ := fields.Value.Value() // a malformed one matches no item
		conditions = append(conditions, expr.SearchCondition{Operator: "=", Attribute: string(fields.Name), Values: []item.Value{v}})
	}
	if q.Condition != nil {
		whole, _ := q.Condition.SearchCondition()
		conditions = append(conditions, whole.Conjuncts()...)
	}
	// The HASH value selects the group.
	conditions = slices.DeleteFunc(conditions, func(c expr.SearchCondition) bool { return q.Index.Hash != nil && c.Attribute == q.Index.Hash.Name })
	switch len(conditions) {
	case 0:
		return nil
	case 1:
		return compile(&q.Index, conditions[0], false)
	}
	return compile(&q.Index, expr.SearchCondition{Operator: "AND", Operands: conditions}, false)
}

func compile(def *index.Vector, c expr.SearchCondition, negated bool) filter {
	switch c.Operator {
	case "NOT":
		return compile(def, c.Operands[0], !negated)
	case "AND", "OR":
		j := &junction{or: (c.Operator == "OR") != negated}
		for _, operand := range c.Operands {
			j.operands = append(j.operands, compile(def, operand, negated))
		}
		return j
	}
	t := &attributeTest{negated: negated != (c.Operator == "<>" || c.Operator == "attribute_not_exists")}
	t.position = slices.IndexFunc(def.Filters, func(k schema.KeyAttribute) bool { return k.Name == c.Attribute })
	if t.position < 0 {
		return &junction{or: true} // the API refuses it
	}
	t.KeyAttribute, t.filters = def.Filters[t.position], len(def.Filters)
	switch c.Operator {
	case "attribute_exists", "attribute_not_exists":
		t.lo, t.hi = absent+1, math.MaxUint64
	case "=", "<>", "IN":
		t.setValues(c.Values)
	default:
		t.setRange(c.Operator, c.Values)
	}
	return t
}

// junction is AND or OR.
type junction struct {
	or       bool
	operands []filter
}

func (j *junction) mayMatch(labels []uint64) (entries uint64) {
	if j.or {
		for _, f := range j.operands {
			entries |= f.mayMatch(labels)
		}
		return entries
	}
	entries = math.MaxUint64
	for i := 0; i < len(j.operands) && entries != 0; i++ {
		entries &= j.operands[i].mayMatch(labels)
	}
	return entries
}

func (j *junction) covers() (all []ann.Cover) {
	if !j.or {
		for _, f := range j.operands {
			for _, c := range f.covers() {
				all = intersect(all, c)
			}
		}
		return all
	}
	var union ann.Cover
	for _, f := range j.operands {
		covers := f.covers()
		if len(covers) == 0 {
			return nil
		}
		union = append(union, covers[0]...)
	}
	return []ann.Cover{union}
}

// intersect adds a cover to those of a conjunction. Two bounds of one attribute become one range.
func intersect(all []ann.Cover, c ann.Cover) []ann.Cover {
	for _, other := range all {
		if len(c) == 1 && len(other) == 1 && other[0].Filter == c[0].Filter {
			other[0].Lo, other[0].Hi = max(other[0].Lo, c[0].Lo), min(other[0].Hi, c[0].Hi)
			return all
		}
	}
	return append(all, c)
}

func (j *junction) matches(it item.Encoded) bool {
	for _, f := range j.operands {
		if f.matches(it) == j.or {
			return j.or
		}
	}
	return !j.or
}

// attributeTest holds, unless it is negated, if an attribute's long label is between lo and hi.
// A test for certain values also needs the attribute to equal one of them.
type attributeTest struct {
	schema.KeyAttribute
	// position is the attribute's among the index's filters.
	position, filters int
	negated           bool
	lo, hi            uint64
	// long and short are the labels of values, in ascending order.
	values      []item.Value
	long, short []uint64
}

func (t *attributeTest) setValues(values []item.Value) {
	t.lo, t.hi = math.MaxUint64, 0
	var encoded item.Raw
	for _, v := range values {
		if v.Kind() != t.Kind {
			continue
		}
		encoded = item.AppendValue(encoded[:0], v)
		label := longLabel(encoded, t.Kind)
		t.values, t.long, t.short = append(t.values, v), append(t.long, label), append(t.short, shortLabel(encoded))
		t.lo, t.hi = min(t.lo, label), max(t.hi, label)
	}
	slices.Sort(t.long)
	slices.Sort(t.short)
}

func (t *attributeTest) setRange(operator string, bounds []item.Value) {
	first, last := bounds[0], bounds[len(bounds)-1]
	if t.Kind != item.N || first.Kind() != item.N || last.Kind() != item.N {
		t.lo, t.hi = math.MaxUint64, 0
		return
	}
	t.lo, t.hi = floatLabel(nearestFloat(first.Number())), floatLabel(nearestFloat(last.Number()))
	switch operator {
	case "<":
		t.lo, t.hi = otherType+1, t.hi-1
	case "<=":
		t.lo = otherType + 1
	case ">":
		t.lo, t.hi = t.lo+1, math.MaxUint64
	case ">=":
		t.hi = math.MaxUint64
	}
}

func (t *attributeTest) includes(label uint64) bool {
	if label < t.lo || label > t.hi {
		return false
	}
	_, found := slices.BinarySearch(t.long, label)
	return found || t.long == nil
}

func (t *attributeTest) mayMatch(labels []uint64) uint64 {
	if t.negated && t.Kind == item.N && t.values != nil {
		return math.MaxUint64 // other numbers round to the labels of the excluded ones
	}
	// A search may test every entry, so this loop has no branches that depend on the labels.
	var within, short uint64
	lo, span := t.lo, t.hi-t.lo
	for at := len(labels) - t.filters + t.position; at >= 0; at -= t.filters {
		_, above := bits.Sub64(span, labels[at]-lo, 0)
		_, small := bits.Sub64(labels[at]-1, otherType-1, 0)
		within, short = within<<1|(above^1), short<<1|small
	}
	if t.lo > t.hi {
		within = 0
	}
	entries, unsure := within, short
	if t.negated {
		entries = ^within
	}
	if len(t.long) > 1 {
		unsure |= within
	}
	for entries &^= unsure; unsure != 0; unsure &= unsure - 1 {
		if i := bits.TrailingZeros64(unsure); t.labelMayMatch(labels[i*t.filters+t.position]) {
			entries |= 1 << i
		}
	}
	return entries
}

func (t *attributeTest) covers() []ann.Cover {
	if t.negated {
		return nil // it holds for items without the attribute
	}
	if t.long == nil {
		return []ann.Cover{{{Filter: t.position, Lo: t.lo, Hi: t.hi}}}
	}
	cover := make(ann.Cover, len(t.long))
	for i, label := range t.long {
		cover[i] = ann.Range{Filter: t.position, Lo: label, Hi: label}
	}
	return []ann.Cover{cover}
}

func (t *attributeTest) labelMayMatch(label uint64) bool {
	if !isShort(label) || t.lo == absent+1 {
		return t.includes(label) != t.negated
	}
	// A short label can only rule out certain values.
	_, found := slices.BinarySearch(t.short, label)
	return found || t.short == nil || t.negated
}

func (t *attributeTest) matches(it item.Encoded) bool {
	v := index.Attribute(it, t.Name)
	found := t.includes(longLabel(v, t.Kind))
	if found && t.values != nil { // the label is only a hash, or a rounded number
		value, _ := v.Value() // the item was checked when it was written
		found = slices.ContainsFunc(t.values, value.Equal)
	}
	return found != t.negated
}
