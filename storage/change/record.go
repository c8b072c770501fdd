package change

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// A packed record holds several consecutive changes of one log entry:
//
//	format   u8      2
//	count    uvarint how many changes, at least 1
//	time     uvarint TimeMillis of all
//	region   uvarint length, name: of the versions without one
//	changes:
//	  flags  u8      bit 0: tombstone; bit 1: same; bit 2: with a region
//	  time   u64     big-endian, the version's
//	  region uvarint length, name; only if flagged
//	  key    uvarint length, bytes
//
// Its key in the change log is the sequence number of its first change.
const (
	packedFormat = 2
	flagRegion   = 4
	packedFlags  = flagsKnown | flagRegion
)

// packedBytes is the size at which a record is full. Values above 16 KiB are more expensive for the engine.
const packedBytes = 12 << 10

// Packer packs the changes of an entry into records. The zero value is ready to use, and a Packer is reusable.
type Packer struct {
	first      uint64
	count      uint64
	timeMillis int64
	region     string
	changes    []byte
}

// Add adds a change, which must follow the one before.
func (p *Packer) Add(c *Change) {
	if p.count == 0 {
		p.first, p.timeMillis, p.region = c.Seq, c.TimeMillis, c.Version.Region
		p.changes = p.changes[:0]
	}
	p.count++
	var flags byte
	if c.Tombstone {
		flags |= flagTombstone
	}
	if c.Same {
		flags |= flagSame
	}
	if c.Version.Region != p.region {
		flags |= flagRegion
	}
	p.changes = binary.BigEndian.AppendUint64(append(p.changes, flags), uint64(c.Version.Time))
	if flags&flagRegion != 0 {
		p.changes = codec.AppendBytes(p.changes, c.Version.Region)
	}
	p.changes = codec.AppendBytes(p.changes, c.Key)
}

// Full reports whether the record should be taken before another change is added.
func (p *Packer) Full() bool { return len(p.changes) >= packedBytes }

// Take finishes the record. It returns the sequence number of its first change, the number of changes, and its
// bytes in two parts: head is appended to dst, and rest is valid until the next Add. A count of 0 means that there
// is no record.
func (p *Packer) Take(dst []byte) (first, count uint64, head, rest []byte) {
	if p.count == 0 {
		return 0, 0, dst, nil
	}
	dst = binary.AppendUvarint(append(dst, packedFormat), p.count)
	dst = binary.AppendUvarint(dst, uint64(p.timeMillis))
	dst = codec.AppendBytes(dst, p.region)
	count = p.count
	p.count = 0
	return p.first, count, dst, p.changes
}

// Count is how many changes a record of any format has.
func Count(record []byte) (uint64, error) {
	if len(record) > 0 && record[0] == format {
		return 1, nil
	}
	r := codec.Reader{Rest: record}
	if r.Byte() == packedFormat {
		if n := r.Uvarint(); n > 0 {
			return n, nil
		}
	}
	return 0, storage.Errorf(storage.Corrupt, "a record of changes cannot be read")
}

// AppendChanges decodes a record of any format, whose first change has the sequence number first, and appends its
// changes to dst. They share memory with the record.
func AppendChanges(dst []Change, first uint64, record []byte) ([]Change, error) {
	if len(record) == 0 || record[0] != packedFormat {
		c, err := Decode(first, record)
		return append(dst, c), err
	}
	r := codec.Reader{Rest: record[1:]}
	count, millis, home := r.Uvarint(), int64(r.Uvarint()), string(r.Bytes())
	for seq := first; seq-first < count && !r.Failed(); seq++ {
		flags := r.Byte()
		c := Change{
			Seq: seq, TimeMillis: millis, Tombstone: flags&flagTombstone != 0, Same: flags&flagSame != 0,
			Version: hlc.Version{Time: hlc.Timestamp(r.Uint64()), Region: home},
		}
		if flags&flagRegion != 0 {
			c.Version.Region = string(r.Bytes())
		}
		c.Key = r.Bytes()
		if flags&^byte(packedFlags) != 0 {
			r.Fail("unknown flags")
		}
		dst = append(dst, c)
	}
	if r.Failed() || len(r.Rest) > 0 || count == 0 {
		return nil, storage.Errorf(storage.Corrupt, "the record of the changes from %d on cannot be read", first)
	}
	return dst, nil
}
