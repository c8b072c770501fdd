package index

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/storage/item"
)

// KeyOf is the partition and sort values of an entry, part of the entry. It is nil for what is
// no entry.
func KeyOf(entry []byte) []byte {
	key := ItemKey(entry)
	if key == nil {
		return nil
	}
	end := len(entry) - lengthSize - len(key)
	return entry[hashSize:end:end]
}

// SameProjection reports whether two items agree in the attributes of Projected.
func (d *Definition) SameProjection(a, b item.Encoded) bool {
	left, leftErr := a.Fields()
	right, rightErr := b.Fields()
	if leftErr != nil || rightErr != nil {
		return false
	}
	for {
		inLeft, inRight := d.nextProjected(&left), d.nextProjected(&right)
		if !inLeft || !inRight {
			return inLeft == inRight
		}
		if !bytes.Equal(left.Name, right.Name) || !bytes.Equal(left.Value, right.Value) {
			return false
		}
	}
}

// nextProjected advances to the next attribute of Projected.
func (d *Definition) nextProjected(fields *item.Fields) bool {
	for fields.Next() {
		if slices.ContainsFunc(d.Projected, func(name string) bool { return name == string(fields.Name) }) {
			return true
		}
	}
	return false
}
