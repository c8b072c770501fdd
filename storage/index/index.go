// Package index turns items into entries of secondary indexes.
//
// An entry is a key: what an index is ordered by, and behind it the key of the item in
// its table, which makes it one of a kind.
//
//	hash      u64     of the partition values
//	values    each as item.AppendKey writes it: partition values, then sort values
//	item key  as the table encodes it
//	length    u16     of the item key
//
// So the entries of one partition key are neighbours, in order of their sort keys, and
// entries that are equal in both have a fixed order. Numbers are big-endian.
//
// The package does not know where entries are kept.
package index

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Definition is what a partition has to know of an index to keep its entries.
type Definition struct {
	// ID numbers the indexes of a table. None is used again.
	ID uint16
	// Name is what errors call it.
	Name string
	// Partition and Sort are the attributes of the index's key. A local index has the
	// partition key of its table.
	Partition, Sort []schema.KeyAttribute
	// Building says that it lacks items that are older than itself.
	Building bool
	// Local says that it shares the partition key of its table.
	Local bool
	// Partitioned says that its entries are in a hidden table. The partition still validates, counts
	// and charges them.
	Partitioned bool
	// Whole says that it shows whole items. If not, Shown is the attributes that it shows,
	// nil where nobody has said.
	Whole bool
	Shown []string
}

// Size is the size of what the index has of an item, as DynamoDB counts, where the item's
// own is given.
func (d *Definition) Size(it item.Encoded, whole int) (int, error) {
	if d.Whole {
		return whole, nil
	}
	fields, err := it.Fields()
	if err != nil {
		return 0, err
	}
	size := 0
	for fields.Next() {
		if slices.ContainsFunc(d.Shown, func(name string) bool { return name == string(fields.Name) }) {
			n, err := fields.Value.Size()
			if err != nil {
				return 0, err
			}
			size += len(fields.Name) + n
		}
	}
	return size, fields.Err()
}

// Of is the definition of an index that clients have described.
func Of(x *schema.Index) Definition {
	return Definition{ID: x.ID, Name: x.Name, Partition: x.Partition, Sort: x.Sort, Building: x.Building}
}

const (
	hashSize   = 8
	lengthSize = 2
)

// Entry appends the entry of an item whose key in the table is given. It is false for an
// item that the index does not have: one that lacks a key attribute, or has another type
// there. The size of the key is not checked: see Oversized.
func (d *Definition) Entry(dst []byte, it item.Encoded, key []byte) ([]byte, bool, error) {
	start := len(dst)
	dst = append(dst, make([]byte, hashSize)...)
	for i, attrs := range [...][]schema.KeyAttribute{d.Partition, d.Sort} {
		for _, a := range attrs {
			raw, err := lookup(it, a.Name)
			if err != nil || !fits(a, raw) {
				return dst[:start], false, err
			}
			v, err := raw.Value()
			if err != nil {
				return dst[:start], false, err
			}
			dst = item.AppendKey(dst, v)
		}
		if i == 0 {
			hash(dst[start:])
		}
	}
	dst = append(dst, key...)
	return binary.BigEndian.AppendUint16(dst, uint16(len(key))), true, nil
}

// hash fills in the hash of what follows it.
func hash(key []byte) { binary.BigEndian.PutUint64(key, xxhash.Sum64(key[hashSize:])) }

func fits(a schema.KeyAttribute, v item.Raw) bool {
	return v != nil && v.Kind() == a.Kind && (a.Kind == item.N || len(v.Bytes()) > 0)
}

// PartitionValue returns the first partition value of the entries from lo until hi, if they all
// have the same one.
func PartitionValue(lo, hi []byte, kind item.Kind) (item.Value, bool) {
	if len(lo) <= hashSize || len(hi) == 0 {
		return item.Value{}, false
	}
	value, rest, err := item.DecodeKey(lo[hashSize:], kind)
	if err != nil {
		return item.Value{}, false
	}
	end := schema.PrefixEnd(lo[:len(lo)-len(rest)])
	return value, bytes.Compare(hi, end) <= 0
}

// Prefix is what all entries with these partition values begin with.
func (d *Definition) Prefix(values []item.Value) []byte {
	key := make([]byte, hashSize)
	for _, v := range values {
		key = item.AppendKey(key, v)
	}
	hash(key)
	return key
}

// ItemKey is the key that the item of an entry has in its table, part of the entry. It is
// nil for what is no entry.
func ItemKey(entry []byte) []byte {
	end := len(entry) - lengthSize
	if end < hashSize {
		return nil
	}
	length := int(binary.BigEndian.Uint16(entry[end:]))
	if length > end-hashSize {
		return nil
	}
	return entry[end-length : end : end]
}

// Values are the key attributes that an entry was made of.
func (d *Definition) Values(entry []byte) ([]item.Attribute, error) {
	if len(entry) < hashSize {
		return nil, storage.Errorf(storage.Corrupt, "an index entry of %d bytes", len(entry))
	}
	var values []item.Attribute
	rest := entry[hashSize:]
	for _, attrs := range [...][]schema.KeyAttribute{d.Partition, d.Sort} {
		for _, a := range attrs {
			var v item.Value
			var err error
			if v, rest, err = item.DecodeKey(rest, a.Kind); err != nil {
				return nil, err
			}
			values = append(values, item.Attribute{Name: a.Name, Value: v})
		}
	}
	return values, nil
}

// Check refuses an item whose value of a key attribute is none that the index can take,
// unless the item had it before, which may be older than the index. An item that has no
// value there is not in the index, which is fine.
func (d *Definition) Check(it, before item.Encoded) error {
	for _, attrs := range [...][]schema.KeyAttribute{d.Partition, d.Sort} {
		for _, a := range attrs {
			v, err := lookup(it, a.Name)
			if err != nil {
				return err
			}
			if v == nil || fits(a, v) {
				continue
			}
			if had, err := lookup(before, a.Name); err != nil || bytes.Equal(had, v) {
				return err
			}
			return d.refusal(a, v)
		}
	}
	return nil
}

func (d *Definition) refusal(a schema.KeyAttribute, v item.Raw) error {
	if v.Kind() != a.Kind {
		return storage.Validationf("One or more parameter values were invalid: Type mismatch for Index Key %s Expected: %s Actual: %s IndexName: %s", a.Name, a.Kind, v.Kind(), d.Name)
	}
	kind := "string"
	if v.Kind() == item.B {
		kind = "binary"
	}
	return storage.Validationf("One or more parameter values are not valid. A value specified for a secondary index key is not supported. "+
		"The AttributeValue for a key attribute cannot contain an %w %s value. IndexName: %s, IndexKey: %s", schema.ErrEmptyKey, kind, d.Name, a.Name)
}
