package command

import (
	"cmp"
	"encoding/binary"
	"iter"
	"math"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// AppendVector appends the definition of a vector index:
//
//	id, dimensions             uvarints
//	name, attribute, distance  each behind its length
//	hash, filters              attribute lists as in Settings, the first of at most one
//	shown                      uvarint count and names; none means all
func AppendVector(dst []byte, v *index.Vector) []byte {
	dst = codec.AppendUvarints(dst, uint64(v.ID), uint64(v.Dimensions))
	dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, v.Name), v.Attribute), v.Distance)
	var hash []schema.KeyAttribute
	if v.Hash != nil {
		hash = append(hash, *v.Hash)
	}
	dst = appendAttributes(appendAttributes(dst, hash), v.Filters)
	dst = binary.AppendUvarint(dst, uint64(len(v.Projected)))
	for _, name := range v.Projected {
		dst = codec.AppendBytes(dst, name)
	}
	return dst
}

// ReadVector reads what AppendVector wrote. The result need not be valid.
func ReadVector(r *codec.Reader) index.Vector {
	v := index.Vector{ID: uint16(r.Uvarint()), Dimensions: int(min(r.Uvarint(), math.MaxInt32))}
	v.Name, v.Attribute, v.Distance = string(r.Bytes()), string(r.Bytes()), string(r.Bytes())
	if hash := readAttributes(r); len(hash) == 1 {
		v.Hash = &hash[0]
	} else if len(hash) > 1 {
		r.Fail("several HASH attributes")
	}
	v.Filters = readAttributes(r)
	for range readCount(r) {
		v.Projected = append(v.Projected, string(r.Bytes()))
	}
	return v
}

// VectorWrite is what a client's write changed in one vector index.
type VectorWrite struct {
	ID    uint16
	Bytes uint32
}

// VectorWrites yields the ID of each vector index that a client's write changed, and the bytes written
// there. For a transaction, ask each of its Results.
func (r *Result) VectorWrites() iter.Seq2[uint16, int] {
	return func(yield func(uint16, int) bool) {
		for _, w := range r.Vectors {
			if !yield(w.ID, int(w.Bytes)) {
				return
			}
		}
	}
}

// ChargedSize returns the size by which the table is charged for a write.
func (r *Result) ChargedSize() int { return cmp.Or(r.WriteSize, max(r.OldSize, r.NewSize)) }

// WriteUnits returns what a write consumes of the table, without its indexes.
func (r *Result) WriteUnits() uint64 { return item.WriteUnits(0, r.ChargedSize()) }

func (r *Result) hasVectorWrites() bool {
	for i := range r.Results {
		if r.Results[i].hasVectorWrites() {
			return true
		}
	}
	return len(r.Vectors) > 0 || r.WriteSize > 0
}

// appendVectorWrites appends the vector writes of r and of each nested result: a count, and then
// an ID and the bytes of each. WriteSize, unless it is 0, precedes them with the ID 0, which no index has.
func (r *Result) appendVectorWrites(dst []byte) []byte {
	if r.WriteSize > 0 {
		dst = codec.AppendUvarints(dst, uint64(1+len(r.Vectors)), 0, uint64(r.WriteSize))
	} else {
		dst = binary.AppendUvarint(dst, uint64(len(r.Vectors)))
	}
	for _, w := range r.Vectors {
		dst = codec.AppendUvarints(dst, uint64(w.ID), uint64(w.Bytes))
	}
	for i := range r.Results {
		dst = r.Results[i].appendVectorWrites(dst)
	}
	return dst
}

func readVectorWrites(r *codec.Reader, res *Result) {
	for i := range readCount(r) {
		id, bytes := r.Uvarint(), r.Uvarint()
		if id > math.MaxUint16 || bytes > math.MaxUint32 {
			r.Fail("vector write out of range")
		}
		if i == 0 && id == 0 && bytes > 0 {
			res.WriteSize = int(bytes)
		} else {
			res.Vectors = append(res.Vectors, VectorWrite{ID: uint16(id), Bytes: uint32(bytes)})
		}
	}
	for i := range res.Results {
		readVectorWrites(r, &res.Results[i])
	}
}
