package antientropy

import (
	"maps"
	"testing"

	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestChecksumsRoundTrip(t *testing.T) {
	want := checksums{0: 1, 1: 1 << 63, 300: 7, machine.DigestBuckets - 1: 9}
	b := want.encode()
	got, err := decodeChecksums(b)
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	if got, err = decodeChecksums(nil); err != nil || len(got) != 0 {
		t.Errorf("of nothing: %v, %v", got, err)
	}
	if _, err := decodeChecksums(b[:len(b)-1]); err == nil {
		t.Error("sums are read that are cut short")
	}
	if _, err := decodeChecksums(append(b, b...)); err == nil {
		t.Error("there are more buckets than there are")
	}
}

// The checksums of pages add up to those of the table, in any order.
func TestSumsOfPartsAreThoseOfTheWhole(t *testing.T) {
	a, b := checksums{}, checksums{}
	parts := []map[uint32]uint64{{1: 5, 2: 1 << 63}, {2: 1 << 63}, {3: 1}, {1: 6}}
	for i := range parts {
		a.add(parts[i])
		b.add(parts[len(parts)-1-i])
	}
	if wanted := a.differ(b); len(wanted) != 0 {
		t.Error("the same items differ")
	}
	b.add(map[uint32]uint64{9: 1})
	delete(b, 3)
	wanted := a.differ(b)
	for bucket := range uint32(20) {
		if wanted.Has(bucket) != (bucket == 9 || bucket == 3) {
			t.Errorf("bucket %d: %t", bucket, wanted.Has(bucket))
		}
	}
}
