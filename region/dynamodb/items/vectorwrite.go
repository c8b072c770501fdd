package items

import (
	"cmp"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// checkVectors refuses an item that a vector index of its table cannot take. Apply checks this too,
// but a batch must be refused before any of it is written.
func checkVectors(t *catalog.Table, it item.Encoded) error {
	for i := range t.VectorIndexes {
		v := t.VectorDefinition(&t.VectorIndexes[i])
		if err := cmp.Or(v.Check(it, nil), v.CheckNullableFilters(it, nil)); err != nil {
			return err
		}
	}
	return nil
}

// vectorWrites returns what a write has consumed of each vector index, twice if its entry has moved. It leaves out an index that
// the table's record lacks, as happens briefly when one is created or deleted.
func vectorWrites(t *catalog.Table, res *command.Result) (writes []usage.Vector) {
	if len(t.VectorIndexes) == 0 {
		return nil
	}
	for id, bytes := range res.VectorWrites() {
		if at := slices.IndexFunc(t.VectorIndexes, func(x schema.VectorIndex) bool { return x.ID == id }); at >= 0 {
			writes = append(writes, usage.Vector{Index: &t.VectorIndexes[at], Bytes: int64(max(bytes, limits.MinVectorBytes))})
		}
	}
	return writes
}

func (u *units) addVector(v usage.Vector) {
	if at := slices.IndexFunc(u.vectors, func(old usage.Vector) bool { return old.Index.ID == v.Index.ID }); at >= 0 {
		u.vectors[at].Bytes += v.Bytes
	} else {
		u.vectors = append(u.vectors, v)
	}
}

// vectorCapacity writes ConsumedCapacity.VectorIndexes.
func (w *writer) vectorCapacity(writes []usage.Vector) {
	if len(writes) == 0 {
		return
	}
	w.member("VectorIndexes")
	w.begin()
	for _, v := range writes {
		w.table(v.Index.Name)
		w.begin()
		w.double("VectorWriteRequestBytes", float64(v.Bytes))
		w.end()
	}
	w.end()
}

// recordVector reports the use of a vector index, which consumes no capacity units.
func (a *apiCall) recordVector(u usage.Access) {
	if len(a.Observers) > 0 {
		a.add(u)
	}
}
