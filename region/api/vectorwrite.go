package api

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/usage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// minVectorBytes is the least that a request consumes of the vector indexes of a table, together.
const minVectorBytes = 1024

// checkVectors refuses an item that a vector index of its table cannot take. Apply checks this too,
// but a batch must be refused before any of it is written.
func checkVectors(t *catalog.Table, it item.Encoded) error {
	for i := range t.VectorIndexes {
		v := t.VectorDefinition(&t.VectorIndexes[i])
		if err := v.Check(it, nil); err != nil {
			return err
		}
	}
	return nil
}

// vectorWrites returns what a write has consumed of each vector index. It leaves out an index that
// the table's record lacks, as happens briefly when one is created or deleted.
func vectorWrites(t *catalog.Table, res *command.Result) (writes []usage.Vector) {
	if len(t.VectorIndexes) == 0 {
		return nil
	}
	for id, bytes := range res.VectorWrites() {
		if at := slices.IndexFunc(t.VectorIndexes, func(x schema.VectorIndex) bool { return x.ID == id }); at >= 0 {
			writes = append(writes, usage.Vector{Index: &t.VectorIndexes[at], Bytes: int64(bytes)})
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

// vectorCapacity writes ConsumedCapacity.VectorIndexes. The first index is charged what the request
// lacks of the minimum.
func (w *writer) vectorCapacity(writes []usage.Vector) {
	if len(writes) == 0 {
		return
	}
	shortfall := int64(minVectorBytes)
	for _, v := range writes {
		shortfall -= v.Bytes
	}
	w.member("VectorIndexes")
	w.begin()
	for _, v := range writes {
		w.table(v.Index.Name)
		w.begin()
		w.double("VectorWriteRequestBytes", float64(v.Bytes+max(shortfall, 0)))
		w.end()
		shortfall = 0
	}
	w.end()
}

// chargeVectorMinimum charges the accesses of a finished request as vectorCapacity does.
func chargeVectorMinimum(accesses []usage.Access) {
	for i := range accesses {
		first := &accesses[i]
		if first.Vector.Index == nil {
			continue
		}
		shortfall := int64(minVectorBytes)
		for j := 0; j < len(accesses) && shortfall > 0; j++ {
			if accesses[j].Table.ID == first.Table.ID {
				shortfall -= accesses[j].Vector.Bytes
			}
		}
		first.Vector.Bytes += max(shortfall, 0)
	}
}

// recordVector reports the use of a vector index, which consumes no capacity units.
func (a *apiCall) recordVector(u usage.Access) {
	if len(a.Observers) > 0 {
		a.add(u)
	}
}
