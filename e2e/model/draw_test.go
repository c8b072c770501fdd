package model

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

func pick[T any](r *run, choices ...T) T { return choices[r.rand.IntN(len(choices))] }

func (r *run) oneIn(n int) bool { return r.rand.IntN(n) == 0 }

func times[T any](n int, build func() T) []T {
	all := make([]T, n)
	for i := range all {
		all[i] = build()
	}
	return all
}

// unique returns a number that the run has not used.
func (r *run) unique() int {
	r.serial++
	return r.serial
}

// drawName returns a new name for a table, index or key attribute.
func (r *run) drawName(prefix string) string {
	name := fmt.Sprintf("%s-%d", prefix, r.unique())
	return pick(r, name, name, padded(name, maxSchemaName))
}

func (r *run) drawAttributes(n int, kinds ...string) []attribute {
	return times(n, func() attribute { return attribute{r.drawName("key"), pick(r, kinds...)} })
}

func (r *run) drawIndex(key keySchema) index {
	x := index{keySchema: key, name: r.drawName("index"), projection: pick(r, "ALL", "KEYS_ONLY", "INCLUDE")}
	if x.projection == "INCLUDE" {
		x.included = []string{"n", pick(r, "v", "pad")}
	}
	return x
}

// textGSI has the given numbers of string or binary key attributes.
func (r *run) textGSI(hash, sort int) index {
	return r.drawIndex(keySchema{r.drawAttributes(hash, "S", "B"), r.drawAttributes(sort, "S", "B")})
}

func (r *run) drawGSI() index {
	return r.drawIndex(keySchema{
		r.drawAttributes(pick(r, 1, 1, 2, 4), "S", "B", "N"),
		r.drawAttributes(pick(r, 0, 1, 1, 4), "S", "B", "N"),
	})
}

func (r *run) drawLSI(t *table) index {
	x := r.drawIndex(keySchema{t.hash, r.drawAttributes(1, "S", "B", "N")})
	x.local = true
	return x
}

// plainTable is a table without indexes in the region that has several nodes.
func (r *run) plainTable(k kind) *table {
	return &table{
		name:      r.drawName("table"),
		kind:      k,
		keySchema: keySchema{[]attribute{{"pk", "S"}}, []attribute{{"sk", "S"}}},
		regions:   []*local.Region{r.Regions[0]},
		items:     map[string]item{},
	}
}

func (r *run) drawTable(k kind) *table {
	t := r.plainTable(k)
	t.hash = r.drawAttributes(1, "S", "S", "B", "B", "N")
	t.sort = r.drawAttributes(pick(r, 0, 1, 1, 1), "S", "B", "N")
	t.indexes = times(pick(r, 0, 1, 2, 3, maxGSIs), r.drawGSI)
	if k != strong && len(t.sort) > 0 {
		t.indexes = append(t.indexes, times(pick(r, 0, 1, maxLSIs), func() index { return r.drawLSI(t) })...)
	}
	if k == strong && r.oneIn(2) {
		t.witness = r.Regions[2]
	}
	return t
}

// keyValue is a distinct value for each n. Strings and binaries are padded to the size
// with NUL bytes, which an order-preserving key encoding has to escape.
func keyValue(a attribute, n, size int) value {
	text := strconv.Itoa(n)
	text += strings.Repeat("\x00", max(size-len(text), 0))
	switch a.kind {
	case "S":
		return str(text)
	case "B":
		return binary(text)
	}
	return number(n)
}

// withKey adds the attributes of a key that an item lacks. They share the sizes.
func (r *run) withKey(it item, k keySchema, hashSize, sortSize int) item {
	it = maps.Clone(it)
	add := func(attributes []attribute, size int) {
		for i, a := range attributes {
			if _, ok := it[a.name]; !ok {
				it[a.name] = keyValue(a, r.unique(), size/(len(attributes)-i))
			}
			size -= it[a.name].size
		}
	}
	add(k.hash, hashSize)
	add(k.sort, sortSize)
	return it
}

func (r *run) shortKey() item { return r.withKey(item{}, r.table.keySchema, 0, 0) }

func (r *run) longestKey() item { return r.withKey(item{}, r.table.keySchema, maxHashKey, maxRangeKey) }

// drawKey returns a new key or, more often, that of an existing item.
func (r *run) drawKey() item {
	if len(r.table.items) == 0 || r.oneIn(3) {
		return pick(r, r.shortKey, r.longestKey)()
	}
	return r.table.key(pick(r, r.table.sorted()...))
}

// drawItem returns a legal item that is in up to two indexes.
func (r *run) drawItem(key item) item {
	it := key.with("n", number(r.unique())).with("v", pick(r, encodings...).build(200))
	for range min(len(r.table.indexes), r.rand.IntN(3)) {
		long := pick(r, 0, 0, 0, 1)
		it = r.withKey(it, pick(r, r.table.indexes...).keySchema, long*maxHashKey, long*maxRangeKey)
	}
	return it
}

func (r *run) newItem() item { return r.drawItem(r.shortKey()) }

// largeItem returns an item of exactly the given size in a random encoding.
func (r *run) largeItem(key item, size int) item {
	e := pick(r, encodings...)
	r.note("%d bytes of %s", size, e.name)
	return r.drawItem(key).grown(size, e)
}
