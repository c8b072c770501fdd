package ann

import (
	"slices"
	"unsafe"
)

// ref says what a row stands for: an entry at level 0, and a list of the level below elsewhere.
type ref struct {
	key string // the entry's key, or the encoded child

	stamp   uint64
	size    int32
	ordered bool // see Entry.Ordered

	child   uint64
	maxNorm float64 // the child's header.maxNorm
}

// row is a quantized vector or centroid.
type row struct {
	ref
	scalars
	code   []int8
	labels []uint64
}

// list is a node of a group's tree, with its rows in columns. Once it is shared, its rows never
// change. The writer may still append to a copy that uses the same arrays.
type list struct {
	level               int
	dimensions, filters int

	refs     []ref
	scalars  []scalars
	codes    []int8
	labels   []uint64
	keyBytes int

	sketch *lazySketch // set by the cache, if the list is worth one
}

func newList(c Config, level, capacity int) *list {
	l := &list{level: level, dimensions: c.Dimensions}
	if level == 0 {
		l.filters = c.Filters
	}
	l.reallocate(capacity)
	return l
}

func (l *list) len() int { return len(l.refs) }

func (l *list) code(i int) []int8 { return l.codes[i*l.dimensions:][:l.dimensions] }

func (l *list) labelsOf(i int) []uint64 { return l.labels[i*l.filters:][:l.filters] }

// row returns a copy of row i.
func (l *list) row(i int) row {
	return row{l.refs[i], l.scalars[i], slices.Clone(l.code(i)), slices.Clone(l.labelsOf(i))}
}

// find returns the position of a key, or -1.
func (l *list) find(key string) int {
	for i := range l.refs {
		if l.refs[i].key == key {
			return i
		}
	}
	return -1
}

// refBytes is the memory that a pointer into l.refs keeps alive. Allocations of keys are rounded up.
func (l *list) refBytes() int {
	return cap(l.refs)*int(unsafe.Sizeof(ref{})) + l.keyBytes + l.keyBytes/8 + 8*l.len()
}

func (l *list) bytes() int64 {
	return int64(int(unsafe.Sizeof(*l)) + l.refBytes() + cap(l.scalars)*int(unsafe.Sizeof(scalars{})) +
		cap(l.codes) + 8*cap(l.labels) + sketchBytes(l))
}

// reallocate moves the rows to new arrays with room for at least so many.
func (l *list) reallocate(capacity int) {
	l.refs = append(slices.Grow([]ref(nil), capacity), l.refs...)
	l.scalars = append(slices.Grow([]scalars(nil), capacity), l.scalars...)
	l.codes = append(slices.Grow([]int8(nil), capacity*l.dimensions), l.codes...)
	l.labels = append(slices.Grow([]uint64(nil), capacity*l.filters), l.labels...)
}

func (l *list) full() bool {
	return len(l.refs) == cap(l.refs) || len(l.scalars) == cap(l.scalars) ||
		len(l.codes)+l.dimensions > cap(l.codes) || len(l.labels)+l.filters > cap(l.labels)
}

// grownCapacity is the capacity that the list gets when it is copied.
func (l *list) grownCapacity() int { return l.len() + l.len()/6 + 1 }

func (l *list) append(r *row) {
	l.refs = append(l.refs, r.ref)
	l.scalars = append(l.scalars, r.scalars)
	l.codes = append(l.codes, r.code...)
	l.labels = append(l.labels, r.labels...)
	l.keyBytes += len(r.key)
}

// remove overwrites row i with the last one. The arrays must not be shared.
func (l *list) remove(i int) {
	last := l.len() - 1
	l.keyBytes -= len(l.refs[i].key)
	l.refs[i], l.scalars[i] = l.refs[last], l.scalars[last]
	l.refs[last] = ref{}
	copy(l.code(i), l.code(last))
	copy(l.labelsOf(i), l.labelsOf(last))
	l.refs, l.scalars = l.refs[:last], l.scalars[:last]
	l.codes, l.labels = l.codes[:last*l.dimensions], l.labels[:last*l.filters]
}
