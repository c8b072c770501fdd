package layout

import "github.com/roundtabledb/roundtable/storage/codec"

// DroppedConflicts describes the conflict records that a partition deleted to stay within its limit.
// It is reset once the newest of them would have expired.
type DroppedConflicts struct {
	Count uint64
	// Millis is the partition clock at which the newest of them was recorded.
	Millis int64
	// Uncounted says that more may have been dropped before command.VersionConflictLimit.
	Uncounted bool
}

// append encodes the fields as uvarints.
func (d *DroppedConflicts) append(dst []byte) []byte {
	var uncounted uint64
	if d.Uncounted {
		uncounted = 1
	}
	return codec.AppendUvarints(dst, d.Count, uint64(d.Millis), uncounted)
}

func (d *DroppedConflicts) read(r *codec.Reader) {
	d.Count, d.Millis, d.Uncounted = r.Uvarint(), int64(r.Uvarint()), r.Uvarint() != 0
}
