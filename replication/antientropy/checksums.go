package antientropy

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// checksums maps non-empty buckets to checksums. The checksums of pages add up to those of the table.
type checksums map[uint32]uint64

func (s checksums) add(part map[uint32]uint64) {
	for bucket, sum := range part {
		s[bucket] += sum
	}
}

// encode returns the encoding described in replication.proto.
func (s checksums) encode() []byte {
	var b []byte
	last := uint32(0)
	for _, bucket := range slices.Sorted(maps.Keys(s)) {
		b = binary.AppendUvarint(b, uint64(bucket-last))
		b = binary.BigEndian.AppendUint64(b, s[bucket])
		last = bucket
	}
	return b
}

func decodeChecksums(b []byte) (checksums, error) {
	s, bucket := checksums{}, uint64(0)
	r := codec.Reader{Rest: b}
	for len(r.Rest) > 0 {
		step, sum := r.Uvarint(), r.Uint64()
		if step >= machine.DigestBuckets || bucket+step >= machine.DigestBuckets {
			r.Fail("no such bucket")
			break
		}
		bucket += step
		s[uint32(bucket)] = sum
	}
	return s, r.Err("sums")
}

// differ returns the buckets whose checksums differ.
func (s checksums) differ(t checksums) (buckets machine.Buckets) {
	for bucket, sum := range s {
		if t[bucket] != sum {
			buckets.Add(bucket)
		}
	}
	for bucket, sum := range t {
		if s[bucket] != sum {
			buckets.Add(bucket)
		}
	}
	return buckets
}

// fold adds the checksums up into n, by bucket number modulo n.
func (s checksums) fold(n int) []uint64 {
	folded := make([]uint64, n)
	for bucket, sum := range s {
		folded[int(bucket)%n] += sum
	}
	return folded
}

// keep deletes the buckets whose number modulo n is not among the sorted remainders.
func (s checksums) keep(n int, remainders []uint32) {
	maps.DeleteFunc(s, func(bucket uint32, _ uint64) bool {
		_, found := slices.BinarySearch(remainders, bucket%uint32(n))
		return !found
	})
}

// dropMatching deletes the buckets that match another region's folded checksums, and returns the
// indexes of those that do not match.
func (s checksums) dropMatching(folded []uint64) (differing []uint32) {
	for i, sum := range s.fold(len(folded)) {
		if sum != folded[i] {
			differing = append(differing, uint32(i))
		}
	}
	s.keep(len(folded), differing)
	return differing
}
