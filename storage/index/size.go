package index

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// CheckSize refuses an item whose partition or sort key in the index is over DynamoDB's
// limit. The attributes of a multi-attribute key count together. A key that is the same
// in before, which may be nil, passes: that item may be older than the index.
func (d *Definition) CheckSize(it, before item.Encoded) error {
	if err := d.checkKeySize(d.Partition, "hash", limits.MaxPartitionKeySize, it, before); err != nil {
		return err
	}
	return d.checkKeySize(d.Sort, "range", limits.MaxSortKeySize, it, before)
}

// Oversized reports whether the item's partition or sort key in the index is over
// DynamoDB's limit.
func (d *Definition) Oversized(it item.Encoded) bool {
	return keySize(d.Partition, it) > limits.MaxPartitionKeySize || keySize(d.Sort, it) > limits.MaxSortKeySize
}

func (d *Definition) checkKeySize(attrs []schema.KeyAttribute, role string, limit int, it, before item.Encoded) error {
	size := keySize(attrs, it)
	// Removing an attribute is always allowed.
	written := func(a schema.KeyAttribute) bool {
		v, _ := lookup(it, a.Name)
		old, _ := lookup(before, a.Name)
		return v != nil && !bytes.Equal(v, old)
	}
	if size <= limit || !slices.ContainsFunc(attrs, written) {
		return nil
	}
	const invalid = "One or more parameter values were invalid: "
	for i, a := range attrs {
		if n := keySize(attrs[i:i+1], it); n > limit {
			return storage.Validationf(invalid+"Size limit exceeded for Index Key %s Actual Size: %d bytes Max Size: %d bytes IndexName: %s", a.Name, n, limit, d.Name)
		}
	}
	return storage.Validationf(invalid+"Aggregated size of all %s keys has exceeded the size limit of %d bytes", role, limit)
}

// keySize adds up the values that are valid for their attributes. Entry and Check report
// a damaged encoding.
func keySize(attrs []schema.KeyAttribute, it item.Encoded) (size int) {
	for _, a := range attrs {
		if v, _ := lookup(it, a.Name); fits(a, v) {
			n, _ := v.Size()
			size += n
		}
	}
	return size
}
