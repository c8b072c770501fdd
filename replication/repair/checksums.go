package repair

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// sums are those of the buckets that are not empty. Parts of a table are added up.
type sums map[uint32]uint64

func (s sums) add(part map[uint32]uint64) {
	for bucket, sum := range part {
		s[bucket] += sum
	}
}

// encode is the sums as replication.proto says.
func (s sums) encode() []byte {
	var b []byte
	last := uint32(0)
	for _, bucket := range slices.Sorted(maps.Keys(s)) {
		b = binary.AppendUvarint(b, uint64(bucket-last))
		b = binary.BigEndian.AppendUint64(b, s[bucket])
		last = bucket
	}
	return b
}

func decodeSums(b []byte) (sums, error) {
	s, bucket := sums{}, uint64(0)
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

// differ is the buckets whose sums differ.
func (s sums) differ(t sums) (buckets machine.Buckets) {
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
