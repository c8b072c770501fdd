package index

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Vector is what a partition has to know of a vector index. The partition validates and meters
// writes, but keeps no entries. The fields are those of schema.VectorIndex.
type Vector struct {
	ID         uint16
	Name       string
	Attribute  string
	Dimensions int
	Distance   string
	Hash       *schema.KeyAttribute
	Filters    []schema.KeyAttribute
	// Projected is the projected attributes, or nil for all.
	Projected []string
}

// VectorOf returns the definition of one of a table's vector indexes.
func VectorOf(t *schema.Table, x *schema.VectorIndex) Vector {
	return Vector{
		ID: x.ID, Name: x.Name, Attribute: x.Attribute, Dimensions: x.Dimensions, Distance: x.Distance,
		Hash: x.Hash, Filters: x.Filters, Projected: x.Projected(t),
	}
}

// Valid reports whether the definition is within DynamoDB's limits. The other methods require that.
func (v *Vector) Valid() bool {
	scalar := v.Hash == nil || v.Hash.Kind == item.S || v.Hash.Kind == item.N || v.Hash.Kind == item.B
	return scalar && v.Dimensions >= 1 && v.Dimensions <= limits.MaxVectorDimensions && len(v.Filters) <= limits.MaxVectorFilters &&
		slices.Contains([]string{schema.Cosine, schema.Euclidean, schema.DotProduct}, v.Distance)
}

// Attribute returns an attribute without decoding it, or nil if the item lacks it or is malformed.
func Attribute(it item.Encoded, name string) item.Raw {
	v, _ := lookup(it, name)
	return v
}

// Read fills dst, whose length is Dimensions, with an item's vector. It reports whether the item
// belongs in the index: it has a valid vector and, if the index needs one, a valid HASH value.
func (v *Vector) Read(dst []float32, it item.Encoded) bool {
	return (v.Hash == nil || fits(*v.Hash, Attribute(it, v.Hash.Name))) && Attribute(it, v.Attribute).Float32s(dst)
}

// Has reports whether an item, which may be nil, belongs in the index.
func (v *Vector) Has(it item.Encoded) bool {
	var scratch [limits.MaxVectorDimensions]float32
	return v.Read(scratch[:v.Dimensions], it)
}

// Size returns what an item that belongs in the index adds to its size: four bytes per dimension, and
// the other projected attributes as DynamoDB counts them.
func (v *Vector) Size(it item.Encoded) (int, error) {
	fields, err := it.Fields()
	if err != nil {
		return 0, err
	}
	size := len(v.Attribute) + 4*v.Dimensions
	for fields.Next() {
		if string(fields.Name) == v.Attribute || v.Projected != nil && !slices.Contains(v.Projected, string(fields.Name)) {
			continue
		}
		n, err := fields.Value.Size()
		if err != nil {
			return 0, err
		}
		size += len(fields.Name) + n
	}
	return size, fields.Err()
}

// Written returns the bytes that a change of an item writes in the index. Either state may be nil.
// A change of no projected attribute writes none.
func (v *Vector) Written(before, after item.Encoded) (written int, err error) {
	if projection := (Definition{Projected: v.Projected}); v.Projected != nil && projection.SameProjection(before, after) {
		return 0, nil
	}
	for _, it := range [...]item.Encoded{before, after} {
		if !v.Has(it) {
			continue
		}
		size, err := v.Size(it)
		if err != nil {
			return 0, err
		}
		written = max(written, size)
	}
	return written, nil
}

// Moves reports whether a change of an item gives its entry another HASH value.
func (v *Vector) Moves(before, after item.Encoded) bool {
	return v.Hash != nil && !bytes.Equal(Attribute(before, v.Hash.Name), Attribute(after, v.Hash.Name)) && v.Has(before) && v.Has(after)
}

// Saving is the difference between the digits of a vector and the four bytes per dimension that a write
// of it is charged, as in DynamoDB. It is negative for short numbers.
type Saving struct {
	Attribute string
	Bytes     int
}

// AppendSavings appends a Saving for each attribute of an item that is a valid vector of one of the indexes.
func AppendSavings(dst []Saving, indexes []Vector, it item.Encoded) []Saving {
	var scratch [limits.MaxVectorDimensions]float32
	for i := range indexes {
		v := &indexes[i]
		list := Attribute(it, v.Attribute)
		if slices.ContainsFunc(dst, func(s Saving) bool { return s.Attribute == v.Attribute }) || !list.Float32s(scratch[:v.Dimensions]) {
			continue
		}
		if digits, err := list.Size(); err == nil {
			dst = append(dst, Saving{v.Attribute, digits - 4*v.Dimensions})
		}
	}
	return dst
}

// WriteSize returns the size by which a write of an item is charged, given its actual size.
func WriteSize(indexes []Vector, it item.Encoded, size int) int {
	var buffer [4]Saving
	for _, s := range AppendSavings(buffer[:0], indexes, it) {
		size -= s.Bytes
	}
	return size
}

// Saved adds up the savings of the attributes that the index shows.
func (d *Definition) Saved(savings []Saving) (total int) {
	for _, s := range savings {
		if d.ProjectsAll || slices.Contains(d.Projected, s.Attribute) {
			total += s.Bytes
		}
	}
	return total
}

// Check refuses an item with an invalid vector or HASH value. A value that is the same in before,
// which may be nil, passes: that item may be older than the index.
func (v *Vector) Check(it, before item.Encoded) error {
	list, err := lookup(it, v.Attribute)
	if err != nil {
		return err
	}
	if list != nil && !bytes.Equal(list, Attribute(before, v.Attribute)) {
		var scratch [limits.MaxVectorDimensions]float32
		if !list.Float32s(scratch[:v.Dimensions]) {
			return v.refusal(list)
		}
	}
	if v.Hash == nil {
		return nil
	}
	key := Definition{Name: v.Name, Partition: []schema.KeyAttribute{*v.Hash}}
	return key.Check(it, before)
}

// CheckFilters refuses an item with a filter attribute of another type than its definition. As in Check, a
// value that is the same in before passes.
func (v *Vector) CheckFilters(it, before item.Encoded) error {
	return v.checkFilters(it, before, false)
}

// CheckNullableFilters is CheckFilters, but accepts NULL, which SDKs send for an empty field.
func (v *Vector) CheckNullableFilters(it, before item.Encoded) error {
	return v.checkFilters(it, before, true)
}

func (v *Vector) checkFilters(it, before item.Encoded, nullable bool) error {
	for _, filter := range v.Filters {
		value, err := lookup(it, filter.Name)
		if err != nil {
			return err
		}
		if value == nil || nullable && value.Kind() == item.NULL {
			continue
		}
		if value.Kind() != filter.Kind && !bytes.Equal(value, Attribute(before, filter.Name)) {
			return (&Definition{Name: v.Name}).refusal(filter, value)
		}
	}
	return nil
}

// refusal says what is wrong with a value that is no vector of the index.
func (v *Vector) refusal(list item.Raw) error {
	const invalid = "One or more parameter values were invalid. Invalid "
	if list.Kind() != item.L {
		return storage.Validationf(invalid+"type for parameter %s, Expected: 32-bit floating point number list IndexName: %s", v.Attribute, v.Name)
	}
	count := 0
	for elements := list.Elements(); elements.Next(); {
		count++
	}
	for i, elements := 0, list.Elements(); count == v.Dimensions && elements.Next(); i++ {
		if kind := elements.Value.Kind(); kind != item.N {
			return storage.Validationf(invalid+"type for parameter %s[%d], Expected: 32-bit floating point number, Actual: %s. IndexName: %s", v.Attribute, i, kind, v.Name)
		}
		n, _ := elements.Value.Number() // Next has checked it
		if _, ok := n.Float32(); !ok {
			return storage.Validationf(invalid+"value for parameter %s[%d], Value: %s is outside the range of a 32-bit floating point number. IndexName: %s", v.Attribute, i, n, v.Name)
		}
	}
	return storage.Validationf(invalid+"size for parameter %s, Expected: %d, Actual: %d IndexName: %s", v.Attribute, v.Dimensions, count, v.Name)
}
