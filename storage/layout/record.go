package layout

import (
	"bytes"
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Record is the state of one key: an item, a tombstone or neither.
type Record struct {
	// Key is set only by reads that return many records. It is not encoded.
	Key []byte
	// Exists says that there is an item.
	Exists bool
	// Tombstone marks a deleted item.
	Tombstone bool
	Item      item.Encoded
	// Size is the item's size by DynamoDB's rules.
	Size int
	// Version is zero when there is neither item nor tombstone.
	Version hlc.Version
	// TombstoneMillis is the partition clock when a tombstone was created or received. It is 0 before
	// command.VersionWallTime.
	TombstoneMillis int64
	// Expires is the item's time in the TTL queue, in Unix seconds, or 0 if it is not queued.
	Expires int64
	// Saw is the version vector of the writes that preceded this one, for conflict detection. It is
	// nil if unknown.
	Saw []byte
	// Metadata has the versions of single attributes and the sums of counters. It is nil unless the
	// newest write was made with attribute-level merge, which requires command.VersionAttributeMerge.
	Metadata []byte
	// OversizedKey says that the item is left out of every index for which its key is over
	// DynamoDB's limit. It is local to the partition.
	OversizedKey bool
	// Lock is set if a transaction has locked the item and may have replaced it. Only client reads
	// fill it in. It is not encoded.
	Lock *Lock
}

// Holds reports whether s has exactly the given item, or no item if it is nil. Equal items have
// equal encodings.
func (s *Record) Holds(it item.Encoded) bool {
	return s.Exists == (it != nil) && bytes.Equal(s.Item, it)
}

// Lock is a cross-partition transaction's lock on an item. The stored item stays current until the
// transaction commits at its primary lock, Primary.
type Lock struct {
	Key     []byte
	ID      command.TxnID
	Primary command.ItemRef
}

// The formats of an item record. The second requires command.V2, and is used only for
// records that the first cannot hold.
const (
	recordFirst  = 1
	recordSecond = 2
)

// Flags of an item record.
const (
	recordTombstone = 1
	recordMade      = 2
	recordExpires   = 4
	recordSaw       = 8
	recordOversized = 16
	recordMetadata  = 32
)

// IsTombstone reports whether a valid encoded record is a tombstone.
func IsTombstone(record []byte) bool { return record[1]&recordTombstone != 0 }

// AppendRecord appends the encoding of s up to the item. The caller adds the item, which saves a copy.
//
//	format   u8      1, or 2 if any flag other than tombstone is set
//	flags    u8      from bit 0: tombstone, made, expires, saw, OversizedKey, metadata
//	version  as package version encodes it
//	made     uvarint TombstoneMillis, if flagged
//	expires  uvarint Expires, if flagged
//	saw      uvarint length and Saw, if flagged
//	metadata uvarint length and Metadata, if flagged
//	size     uvarint Size, unless a tombstone
//	item     item.Encoded, unless a tombstone
func AppendRecord(dst []byte, s *Record) []byte {
	var flags byte
	if s.TombstoneMillis != 0 {
		flags |= recordMade
	}
	if s.Expires != 0 {
		flags |= recordExpires
	}
	if s.Saw != nil {
		flags |= recordSaw
	}
	if s.OversizedKey {
		flags |= recordOversized
	}
	if s.Metadata != nil {
		flags |= recordMetadata
	}
	format := byte(recordFirst)
	if flags != 0 {
		format = recordSecond
	}
	if s.Tombstone {
		flags |= recordTombstone
	}
	dst = s.Version.Append(append(dst, format, flags))
	if s.TombstoneMillis != 0 {
		dst = binary.AppendUvarint(dst, uint64(s.TombstoneMillis))
	}
	if s.Expires != 0 {
		dst = binary.AppendUvarint(dst, uint64(s.Expires))
	}
	if s.Saw != nil {
		dst = codec.AppendBytes(dst, s.Saw)
	}
	if s.Metadata != nil {
		dst = codec.AppendBytes(dst, s.Metadata)
	}
	if s.Tombstone {
		return dst
	}
	return binary.AppendUvarint(dst, uint64(s.Size))
}

// DecodeRecord decodes an item record. The result shares memory with b, except for the region name.
// home is the most likely region name; a match saves an allocation.
func DecodeRecord(b []byte, home string) (Record, error) {
	r := codec.Reader{Rest: b}
	format, flags := r.Byte(), r.Byte()
	known := byte(recordTombstone)
	if format == recordSecond {
		known |= recordMade | recordExpires | recordSaw | recordOversized | recordMetadata
	}
	if format != recordFirst && format != recordSecond || flags&^known != 0 {
		return Record{}, storage.Errorf(storage.Corrupt, "item record: unknown format")
	}
	s := Record{OversizedKey: flags&recordOversized != 0}
	s.Version.Time = hlc.Timestamp(r.Uint64())
	if region := r.Bytes(); string(region) == home {
		s.Version.Region = home
	} else {
		s.Version.Region = string(region)
	}
	if flags&recordMade != 0 {
		s.TombstoneMillis = int64(r.Uvarint())
	}
	if flags&recordExpires != 0 {
		s.Expires = int64(r.Uvarint())
	}
	if flags&recordSaw != 0 {
		s.Saw = r.Bytes()
	}
	if flags&recordMetadata != 0 {
		s.Metadata = r.Bytes()
	}
	if flags&recordTombstone != 0 {
		s.Tombstone = true
	} else {
		s.Exists = true
		s.Size = int(r.Uvarint())
		s.Item = r.Rest
		r.Rest = nil
	}
	if err := r.End("item record"); err != nil {
		return Record{}, err
	}
	return s, nil
}
