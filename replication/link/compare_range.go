package link

import (
	"fmt"
	"math/bits"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// CompareRange limits a Comparison to a range of encoded keys, which begins at its cursor.
type CompareRange struct {
	// KeyOrder identifies the caller's hash seed.
	KeyOrder uint64
	// To is the key before which the range ends, or nil for the end of the table.
	To []byte
	// Sums are the caller's checksums, added up by bucket number modulo len(Sums).
	Sums []uint64
}

// encodeRange lists the wanted buckets, because a range has few and their bitmap takes 32 KiB.
func encodeRange(r *CompareRange, wanted machine.Buckets) *pb.CompareRange {
	m := &pb.CompareRange{KeyOrder: r.KeyOrder, To: r.To, Sums: r.Sums}
	for i, b := range wanted {
		for ; b != 0; b &= b - 1 {
			m.Wanted = append(m.Wanted, uint32(8*i+bits.TrailingZeros8(b)))
		}
	}
	return m
}

func decodeRange(m *pb.CompareRange) (r *CompareRange, wanted machine.Buckets, err error) {
	for _, bucket := range m.GetWanted() {
		if bucket >= machine.DigestBuckets {
			return nil, nil, fmt.Errorf("there is no bucket %d", bucket)
		}
		wanted.Add(bucket)
	}
	r = &CompareRange{KeyOrder: m.GetKeyOrder(), Sums: m.GetSums()}
	if len(m.GetTo()) > 0 {
		r.To = m.GetTo()
	}
	return r, wanted, nil
}
