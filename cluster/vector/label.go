package vector

import (
	"math"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/item"
)

// An entry has a label for each filter attribute, so that a search can test its condition without the item:
//
//	0              the item lacks the attribute
//	below 2^32     a short label: a hash of the value, which only answers =
//	2^32           the value has another type than the attribute's definition
//	above          a long label: a hash of a string or binary value, or a rounded number in an order-preserving form
//
// Only older releases have written short labels: see migrate.go.
const (
	absent    = 0
	otherType = 1 << 32
)

func isShort(label uint64) bool { return label != absent && label < otherType }

// shortLabel takes nil for a missing value.
func shortLabel(v item.Raw) uint64 {
	if v == nil {
		return absent
	}
	return uint64(max(uint32(xxhash.Sum64(v)), 1))
}

// longLabel takes nil for a missing value.
func longLabel(v item.Raw, defined item.Kind) uint64 {
	switch {
	case v == nil:
		return absent
	case v.Kind() != defined:
		return otherType
	case defined != item.N:
		return xxhash.Sum64(v) | 1<<63
	}
	n, _ := v.Number() // the item was checked when it was written
	return floatLabel(nearestFloat(n))
}

// nearestFloat rounds a number as DynamoDB's searches do. Every number is within the range of a float64.
func nearestFloat(n item.Number) float64 {
	if whole, ok := n.Int64(); ok {
		return float64(whole)
	}
	f, _ := strconv.ParseFloat(n.String(), 64)
	return f
}

// floatLabel preserves order. Even the label of -Inf is above otherType.
func floatLabel(f float64) uint64 {
	if f < 0 {
		return ^math.Float64bits(f)
	}
	return math.Float64bits(f) | 1<<63
}
