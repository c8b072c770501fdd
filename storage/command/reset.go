package command

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// FutureMillis is how far a time must be ahead of an entry's wall time to be far in the future. It
// is a rule of apply.
const FutureMillis = 60_000

// ResetRequest is the argument of a ResetVersion command.
type ResetRequest struct {
	// LeadMillis is how far the new version is ahead of the entry. It covers the versions
	// that lost against the old one, which may themselves be slightly ahead. It is below FutureMillis.
	LeadMillis int64
	// TakeOver treats a version of another region as one of this region. It is for regions that have
	// left the table, and so will never send the item again.
	TakeOver bool
}

// The result of a ResetVersion has these flags in Seq.
const (
	// ResetClock says that the partition clock or a version floor was set back.
	ResetClock = 1 << iota
	// ResetRenewed says that the key has a new version of this region.
	ResetRenewed
	// ResetYielded says that the key had another region's version, and now has the lowest one.
	ResetYielded
)

// append encodes r as LeadMillis (uvarint) and TakeOver (u8).
func (r ResetRequest) append(dst []byte) []byte {
	var takeOver byte
	if r.TakeOver {
		takeOver = 1
	}
	return append(binary.AppendUvarint(dst, uint64(r.LeadMillis)), takeOver)
}

func readReset(r *codec.Reader) ResetRequest {
	lead, takeOver := r.Uvarint(), r.Byte()
	if lead >= FutureMillis || takeOver > 1 {
		r.Fail("invalid reset request")
	}
	return ResetRequest{LeadMillis: int64(lead), TakeOver: takeOver == 1}
}
