package layout

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// GCRounds is a partition's progress through the tombstone GC rounds. Package machine explains the
// protocol.
type GCRounds struct {
	// Last is the number of the latest round. Seq is the last change logged before it began.
	Last, Seq uint64
	// Began holds the partition clock at the start of the last three rounds, newest first. Entries
	// before a gap in the round numbers are 0.
	Began [3]int64
	// Threshold is the GC threshold: tombstones stored before this time can be collected.
	Threshold int64
	// Old is the earliest round whose reads may still be merged.
	Old uint64
}

// Recent reports whether a tombstone is so new that no region can have collected it.
func (t *GCRounds) Recent(s *Record) bool { return s.TombstoneMillis >= t.Began[0] }

func (t *GCRounds) append(dst []byte) []byte {
	for _, n := range [...]uint64{t.Last, t.Seq, uint64(t.Began[0]), uint64(t.Began[1]), uint64(t.Began[2]), uint64(t.Threshold), t.Old} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func (t *GCRounds) read(r *codec.Reader) {
	t.Last, t.Seq = r.Uvarint(), r.Uvarint()
	t.Began = [3]int64{int64(r.Uvarint()), int64(r.Uvarint()), int64(r.Uvarint())}
	t.Threshold, t.Old = int64(r.Uvarint()), r.Uvarint()
}
