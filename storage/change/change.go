// Package change is what a command did to one item, as a partition's change
// log records it. The log is what everything beside the foreground follows:
// replication, indexes, streams, backups. The package owns the record's bytes;
// who keeps and trims the log is package machine.
//
// A record is
//
//	format   u8      1
//	flags    u8      bit 0: tombstone; bit 1: same; the other bits are 0
//	time     uvarint milliseconds since the Unix epoch
//	version  u64 big-endian time, then the region behind its uvarint length
//	key      uvarint length, bytes
//
// The sequence number is not in it: it is the log's key. A later format may
// append images of the item; a reader of format 1 refuses what it cannot read.
package change

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

const (
	format        = 1
	flagTombstone = 1
	flagSame      = 2
	flagsKnown    = flagTombstone | flagSame
)

// Change says that the item at Key reached a new Version. It carries no image:
// a follower that needs the item reads the partition, and finds this state or
// a newer one.
type Change struct {
	// Seq numbers the changes of a partition without gaps, from 1.
	Seq uint64
	// Key is the encoded primary key.
	Key []byte
	// Version is the state that the change made. Its Region says where the
	// change was made first.
	Version hlc.Version
	// Tombstone says that the change deleted the item.
	Tombstone bool
	// Same says that the item was the same before, or was absent before a Tombstone:
	// only its version is new. Other regions have to know, but it is no event.
	Same bool
	// TimeMillis is the leader's clock when it proposed the change here. For a
	// change that came from another region it is the time of arrival.
	TimeMillis int64
}

// Append appends the encoding of c without its Seq.
func (c *Change) Append(dst []byte) []byte {
	var flags byte
	if c.Tombstone {
		flags |= flagTombstone
	}
	if c.Same {
		flags |= flagSame
	}
	dst = append(dst, format, flags)
	dst = binary.AppendUvarint(dst, uint64(c.TimeMillis))
	return codec.AppendBytes(c.Version.Append(dst), c.Key)
}

// Decode reads what Append wrote. The result shares memory with b.
func Decode(seq uint64, b []byte) (Change, error) {
	r := codec.Reader{Rest: b}
	known, flags := r.Byte() == format, r.Byte()
	c := Change{
		Seq: seq, TimeMillis: int64(r.Uvarint()), Version: hlc.Read(&r), Key: r.Bytes(),
		Tombstone: flags&flagTombstone != 0, Same: flags&flagSame != 0,
	}
	if r.Failed() || len(r.Rest) > 0 || !known || flags&^byte(flagsKnown) != 0 {
		return Change{}, storage.Errorf(storage.Corrupt, "change %d cannot be read", seq)
	}
	return c, nil
}
