// Package query turns the key conditions, segments and starting keys of Query
// and Scan into ranges of encoded keys.
//
// It knows how a table's keys are ordered, and that the items of one partition
// key are neighbours. It reads nothing.
package query

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Range is the encoded keys from Lo, inclusive, to Hi, exclusive. An empty Lo
// is the beginning and an empty Hi the end of all keys.
type Range struct{ Lo, Hi []byte }

// Empty reports whether no key lies in r.
func (r Range) Empty() bool {
	return len(r.Hi) > 0 && bytes.Compare(r.Lo, r.Hi) >= 0
}

// Contains reports whether key lies in r.
func (r Range) Contains(key []byte) bool {
	return bytes.Compare(r.Lo, key) <= 0 && (len(r.Hi) == 0 || bytes.Compare(key, r.Hi) < 0)
}

// After is what is left of r behind key, in the direction of reading.
func (r Range) After(key []byte, reverse bool) Range {
	if reverse {
		return Range{Lo: r.Lo, Hi: key}
	}
	return Range{Lo: successor(key), Hi: r.Hi}
}

// successor is the smallest byte string after key. Encoded keys delimit
// themselves, so no other key lies before it.
func successor(key []byte) []byte {
	return append(bytes.Clone(key), 0)
}

// Ends reports whether r has nothing behind key, in the direction of reading,
// whatever items there are.
func (r Range) Ends(key []byte, reverse bool) bool { return r.After(key, reverse).Empty() }

// Entries is the entries of an index that begin with prefix, a whole partition key, and
// satisfy terms on the values that follow, of which all but the last are of equality.
func Entries(prefix []byte, terms []expr.KeyTerm) Range {
	for len(terms) > 1 {
		prefix = item.AppendKey(prefix, clip(terms[0].Value))
		terms = terms[1:]
	}
	all := Range{Lo: prefix, Hi: schema.PrefixEnd(prefix)}
	if len(terms) == 0 {
		return all
	}
	at := func(v item.Value) []byte { return item.AppendKey(bytes.Clone(prefix), clip(v)) }
	t := &terms[0]
	first, behind := at(t.Value), schema.PrefixEnd(at(t.Value))
	switch t.Op {
	case expr.KeyEQ:
		return Range{Lo: first, Hi: behind}
	case expr.KeyLT:
		return Range{Lo: all.Lo, Hi: first}
	case expr.KeyLE:
		return Range{Lo: all.Lo, Hi: behind}
	case expr.KeyGT:
		return Range{Lo: behind, Hi: all.Hi}
	case expr.KeyGE:
		return Range{Lo: first, Hi: all.Hi}
	case expr.KeyBetween:
		return Range{Lo: first, Hi: schema.PrefixEnd(at(t.High))}
	default: // KeyBeginsWith
		if end, ok := afterAllWith(t.Value); ok {
			return Range{Lo: first, Hi: at(end)}
		}
		return Range{Lo: first, Hi: all.Hi}
	}
}

// Keys is the keys of t with a partition key and, if sort is not nil, a sort
// key that satisfies it.
func Keys(t *schema.Table, partition item.Value, sort *expr.KeyTerm) (Range, error) {
	prefix, err := t.PartitionPrefix(partition)
	if err != nil {
		return Range{}, err
	}
	if t.Sort == nil {
		return Range{Lo: prefix, Hi: successor(prefix)}, nil
	}
	all := Range{Lo: prefix, Hi: schema.PrefixEnd(prefix)}
	if sort == nil {
		return all, nil
	}
	at := func(v item.Value) []byte { return item.AppendKey(bytes.Clone(prefix), clip(v)) }
	switch key := at(sort.Value); sort.Op {
	case expr.KeyEQ:
		return Range{Lo: key, Hi: successor(key)}, nil
	case expr.KeyLT:
		return Range{Lo: all.Lo, Hi: key}, nil
	case expr.KeyLE:
		return Range{Lo: all.Lo, Hi: successor(key)}, nil
	case expr.KeyGT:
		return Range{Lo: successor(key), Hi: all.Hi}, nil
	case expr.KeyGE:
		return Range{Lo: key, Hi: all.Hi}, nil
	case expr.KeyBetween:
		return Range{Lo: key, Hi: successor(at(sort.High))}, nil
	case expr.KeyBeginsWith:
		end, ok := afterAllWith(sort.Value)
		if !ok {
			return Range{Lo: key, Hi: all.Hi}, nil
		}
		return Range{Lo: key, Hi: at(end)}, nil
	default:
		return Range{}, storage.Errorf(storage.Internal, "key condition has the unknown operator %d", sort.Op)
	}
}

// clip shortens a value that is longer than any stored key. The result compares with every
// key as v does, and is cheap to copy into each range of a statement.
func clip(v item.Value) item.Value {
	switch s := v.Str(); {
	case len(s) <= limits.MaxEngineKeyBytes:
		return v
	case v.Kind() == item.B:
		return item.Binary([]byte(s[:limits.MaxEngineKeyBytes]))
	default:
		return item.String(s[:limits.MaxEngineKeyBytes])
	}
}

// afterAllWith is the smallest value after all those that begin with v, false
// when there is none.
func afterAllWith(v item.Value) (item.Value, bool) {
	end := schema.PrefixEnd([]byte(clip(v).Str()))
	switch {
	case end == nil:
		return item.Value{}, false
	case v.Kind() == item.B:
		return item.Binary(end), true
	default:
		// No UTF-8, perhaps, but only a bound.
		return item.String(string(end)), true
	}
}

// MaxSegments is how many segments a parallel scan may have.
const MaxSegments = 1_000_000

// Segment is the keys of one segment of a parallel scan. The segments divide
// the space of hashes, with which keys begin, evenly; so they do not depend on
// where a table's partitions are.
func Segment(segment, total int) Range {
	var r Range
	if segment > 0 {
		r.Lo = hashBound(segment, total)
	}
	if segment < total-1 {
		r.Hi = hashBound(segment+1, total)
	}
	return r
}

// hashBound is the first hash of a segment: 2^64 · segment / total.
func hashBound(segment, total int) []byte {
	q, _ := bits.Div64(uint64(segment), 0, uint64(total))
	return binary.BigEndian.AppendUint64(nil, q)
}
