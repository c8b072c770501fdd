package sender

import (
	"encoding/binary"
	"math"

	"github.com/roundtabledb/roundtable/storage/machine"
)

// Copied estimates the backfilled fraction of the key range [lo, hi) from a stored
// consumer, from 0 to 1. Keys start with a hash, so they are evenly distributed.
func Copied(c machine.ConsumerState, lo, hi []byte) float64 {
	r, err := decodeRecord(c.Seq, c.State)
	p := r.position
	switch {
	case err != nil || p.phase == Scan && p.after == "":
		return 0
	case p.phase != Scan:
		return 1
	}
	begin, end := hashPosition(lo), hashPosition(hi)
	if len(hi) == 0 {
		end = math.MaxUint64
	}
	if end <= begin { // a split within one item collection
		return 0
	}
	return min(max(hashPosition([]byte(p.after))-begin, 0)/(end-begin), 1)
}

// hashPosition maps a key to its position in the hash space.
func hashPosition(key []byte) float64 {
	var hash [8]byte
	copy(hash[:], key)
	return float64(binary.BigEndian.Uint64(hash[:]))
}
