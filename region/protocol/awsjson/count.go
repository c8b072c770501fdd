package awsjson

import "github.com/roundtabledb/roundtable/storage/limits"

// An element takes three bytes of JSON and up to a kilobyte once it is read, so the limit
// on the body does not bound the memory of a request. These limits do. No valid request
// reaches them.
const (
	// maxElements bounds the elements of all lists and maps outside attribute values. The
	// most that a request needs is the parameters of a full PartiQL transaction.
	maxElements = limits.MaxTransactItems * limits.MaxStatementSize / 2
	// maxSetMembers bounds a set. All but 257 members take at least two bytes, and most
	// members of a large set take three.
	maxSetMembers = limits.MaxBindingsSize / 2
	// maxParts bounds the tables, keys, writes or statements of a batch or transaction.
	maxParts = 10 * limits.MaxTransactItems
)

// count counts an element of a list or map, and ends the reading if there are too many.
func (r *Reader) count() bool {
	if r.inValue {
		return true
	}
	if r.elements++; r.elements > maxElements {
		r.Fail(Validationf("The request has more than %d list and map elements outside of attribute values", maxElements))
		return false
	}
	return true
}

// SkipSurplus skips the next part of a batch or transaction if the caller already has far
// more than any operation allows, and reports whether it did. The operation then refuses
// the request with its usual error.
func (r *Reader) SkipSurplus(have int) bool {
	if have < maxParts {
		return false
	}
	r.Skip()
	return true
}
