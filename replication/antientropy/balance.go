package antientropy

import (
	"encoding/json"

	"github.com/roundtabledb/roundtable/storage/machine"
)

// coarseBuckets is the number of checksums that fit into a stored record.
const coarseBuckets = 1 << 14

// balance is the remote region's checksums minus this region's. The zero value is empty.
type balance struct {
	sums checksums
	// coarse says that bucket numbers are taken modulo coarseBuckets. That hides no difference, but
	// makes more buckets suspect.
	coarse bool
}

func (b *balance) buckets() uint32 {
	if b.coarse {
		return coarseBuckets
	}
	return machine.DigestBuckets
}

func (b *balance) add(part checksums, local bool) {
	if b.sums == nil {
		b.sums = checksums{}
	}
	for bucket, sum := range part {
		if local {
			sum = -sum
		}
		b.sums[bucket%b.buckets()] += sum
	}
}

func (b *balance) differing() (all machine.Buckets) {
	for bucket, sum := range b.sums {
		for ; sum != 0 && bucket < machine.DigestBuckets; bucket += b.buckets() {
			all.Add(bucket)
		}
	}
	return all
}

func (b *balance) coarsened() balance {
	c := balance{coarse: true}
	c.add(b.sums, false)
	return c
}

// MarshalJSON implements json.Marshaler. A stored balance is always coarse.
func (b *balance) MarshalJSON() ([]byte, error) { return json.Marshal(b.coarsened().sums.encode()) }

// UnmarshalJSON implements json.Unmarshaler.
func (b *balance) UnmarshalJSON(data []byte) error {
	var encoded []byte
	if err := json.Unmarshal(data, &encoded); err != nil {
		return err
	}
	sums, err := decodeChecksums(encoded)
	*b = balance{sums: sums, coarse: true}
	return err
}
