// Package index turns items into entries of secondary indexes.
//
// An entry is a key: the index key, followed by the item's table key, which makes it unique.
//
//	hash      u64     of the partition values
//	values    each as item.AppendKey writes it: partition values, then sort values
//	item key  as the table encodes it
//	length    u16     of the item key
//
// So the entries of one partition key are adjacent and ordered by sort key, and entries with equal index keys have
// a fixed order. Numbers are big-endian.
//
// The package does not know where entries are stored.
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

// Definition describes an index to the partitions that maintain its entries.
type Definition struct {
	// ID identifies the index within its table. IDs are never reused.
	ID uint16
	// Name is the index name, for error messages.
	Name string
	// Partition and Sort are the attributes of the index's key. A local index has the
	// partition key of its table.
	Partition, Sort []schema.KeyAttribute
	// Building means that the index is being backfilled, and may lack items that predate it.
	Building bool
	// Local says that it shares the partition key of its table.
	Local bool
	// Partitioned says that its entries are in a hidden table. The partition still validates, counts
	// and charges them.
	Partitioned bool
	// ProjectsAll means that the index projects all attributes. Otherwise Projected lists the projected ones, or is nil if
	// they were not specified.
	ProjectsAll bool
	Projected   []string
}

// Size returns the size of an item's projection, by DynamoDB's rules. whole is the size of the item itself.
func (d *Definition) Size(it item.Encoded, whole int) (int, error) {
	if d.ProjectsAll {
		return whole, nil
	}
	fields, err := it.Fields()
	if err != nil {
		return 0, err
	}
	size := 0
	for fields.Next() {
		if slices.ContainsFunc(d.Projected, func(name string) bool { return name == string(fields.Name) }) {
			n, err := fields.Value.Size()
			if err != nil {
				return 0, err
			}
			size += len(fields.Name) + n
		}
	}
	return size, fields.Err()
}

// Of returns the definition of an index in a table's schema.
func Of(x *schema.Index) Definition {
	return Definition{ID: x.ID, Name: x.Name, Partition: x.Partition, Sort: x.Sort, Building: x.Building}
}

const (
	hashSize   = 8
	lengthSize = 2
)

// Entry appends the entry of an item with the given table key. It reports false if the item is not indexed, because
// a key attribute is missing or has another type. The size of the key is not checked: see Oversized.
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

// hash writes the hash of the rest of key into its first eight bytes.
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

// Prefix returns the common prefix of all entries with these partition values.
func (d *Definition) Prefix(values []item.Value) []byte {
	key := make([]byte, hashSize)
	for _, v := range values {
		key = item.AppendKey(key, v)
	}
	hash(key)
	return key
}

// ItemKey returns the table key in an entry, as a subslice. It is nil for a malformed entry.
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

// Values decodes the index key attributes of an entry.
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

// Check rejects an item with an invalid value for an index key attribute, unless the item already had that value,
// which may predate the index. An item without the attribute is valid, and is not indexed.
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
