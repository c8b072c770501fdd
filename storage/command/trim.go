package command

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// TrimTarget selects the records that a Trim command deletes. Values are stored in logs.
type TrimTarget uint8

const (
	// TrimExpired deletes records of every kind that are past their retention.
	TrimExpired TrimTarget = iota
	// PurgeStream deletes stream records regardless of their retention.
	PurgeStream
	// PurgeConflicts deletes conflict records regardless of their retention.
	PurgeConflicts
)

// TrimRequest is the argument of a Trim command. The result of a purge has the number of deleted
// records in Seq, and Applied is set once no matching record is left.
type TrimRequest struct {
	Target TrimTarget
	// MinAgeMillis limits a purge to records at least this old, by the partition's time.
	MinAgeMillis int64
}

// append encodes t as the target (u8) and the minimum age (uvarint).
func (t TrimRequest) append(dst []byte) []byte {
	return binary.AppendUvarint(append(dst, byte(t.Target)), uint64(t.MinAgeMillis))
}

func readTrim(r *codec.Reader) TrimRequest {
	t := TrimRequest{Target: TrimTarget(r.Byte()), MinAgeMillis: int64(r.Uvarint())}
	if t.Target > PurgeConflicts || t.MinAgeMillis < 0 {
		r.Fail("invalid trim request")
	}
	return t
}
