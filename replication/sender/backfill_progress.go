package sender

import (
	"encoding/binary"
	"math"

	"github.com/roundtabledb/roundtable/storage/machine"
)

// Copied is how much of a partition with the keys from lo up to hi a region has been shipped
// since it joined, from 0 to 1, as a stored consumer says. Keys begin with a hash, so they are
// spread evenly.
func Copied(c machine.ConsumerState, lo, hi []byte) float64 {
	p, err := decodePosition(c.Seq, c.State)
	switch {
	case err != nil || p.phase == Scan && p.after == "":
		return 0
	case p.phase != Scan:
		return 1
	}
	begin, end := place(lo), place(hi)
	if len(hi) == 0 {
		end = math.MaxUint64
	}
	return min(max(place([]byte(p.after))-begin, 0)/(end-begin), 1)
}

// place is where a key is among all.
func place(key []byte) float64 {
	var hash [8]byte
	copy(hash[:], key)
	return float64(binary.BigEndian.Uint64(hash[:]))
}
