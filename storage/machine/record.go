package machine

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/version"
)

// The sections of a keyspace.
const (
	sectionChanges     = 'c'
	sectionClashes     = 'k'
	sectionConsumers   = 'f'
	sectionItems       = 'i'
	sectionMeta        = 'm'
	sectionCollections = 'o'
	sectionDecisions   = 'd'
	sectionLocks       = 'l'
	sectionEvents      = 'r'
	sectionSessions    = 's'
	sectionExpiries    = 't'
	sectionTokens      = 'u'
	sectionIndexes     = 'x'
)

const (
	keyspaceSize = 8
	// sectionSize is the length of a keyspace and a section.
	sectionSize = keyspaceSize + 1
)

func appendSection(dst []byte, ks Keyspace, section byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(ks))
	return append(dst, section)
}

func itemKey(ks Keyspace, key []byte) []byte {
	return append(appendSection(make([]byte, 0, sectionSize+len(key)), ks, sectionItems), key...)
}

// groupKey is the beginning of a group's keys in a section.
func groupKey(ks Keyspace, section byte, group uint64) []byte {
	k := appendSection(make([]byte, 0, sectionSize+8+10), ks, section)
	return binary.BigEndian.AppendUint64(k, group)
}

func metaKey(ks Keyspace, group uint64) []byte { return groupKey(ks, sectionMeta, group) }

func changeKey(ks Keyspace, group, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(groupKey(ks, sectionChanges, group), seq)
}

func consumerKey(ks Keyspace, group uint64, name string) []byte {
	return append(groupKey(ks, sectionConsumers, group), name...)
}

func outcomeKey(ks Keyspace, group, index uint64, part uint16) []byte {
	k := binary.BigEndian.AppendUint64(groupKey(ks, sectionSessions, group), index)
	return binary.BigEndian.AppendUint16(k, part)
}

// after is the end of all keys that begin with prefix. A group or keyspace
// number is never all ones, so there is one.
func after(prefix []byte) []byte {
	end := append([]byte(nil), prefix...)
	for i := len(end) - 1; ; i-- {
		if end[i]++; end[i] != 0 {
			return end[:i+1]
		}
	}
}

// The formats of an item record. The second is written by command.SecondLevel, and
// only where it says more than the first.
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
)

// appendRecord appends the record of s, but for the item.
func appendRecord(dst []byte, s *Stored) []byte {
	var flags byte
	if s.MadeMillis != 0 {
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
	format := byte(recordFirst)
	if flags != 0 {
		format = recordSecond
	}
	if s.Tombstone {
		flags |= recordTombstone
	}
	dst = s.Version.Append(append(dst, format, flags))
	if s.MadeMillis != 0 {
		dst = binary.AppendUvarint(dst, uint64(s.MadeMillis))
	}
	if s.Expires != 0 {
		dst = binary.AppendUvarint(dst, uint64(s.Expires))
	}
	if s.Saw != nil {
		dst = codec.AppendBytes(dst, s.Saw)
	}
	if s.Tombstone {
		return dst
	}
	return binary.AppendUvarint(dst, uint64(s.Size))
}

// decodeRecord reads an item record. The result shares memory with b, except
// for the region's name. home is the name that is most likely, so that it need
// not be copied.
func decodeRecord(b []byte, home string) (Stored, error) {
	r := codec.Reader{Rest: b}
	format, flags := r.Byte(), r.Byte()
	known := byte(recordTombstone)
	if format == recordSecond {
		known |= recordMade | recordExpires | recordSaw | recordOversized
	}
	if format != recordFirst && format != recordSecond || flags&^known != 0 {
		return Stored{}, storage.Errorf(storage.Corrupt, "item record: unknown format")
	}
	s := Stored{OversizedKey: flags&recordOversized != 0}
	s.Version.Time = version.Timestamp(r.Uint64())
	if region := r.Bytes(); string(region) == home {
		s.Version.Region = home
	} else {
		s.Version.Region = string(region)
	}
	if flags&recordMade != 0 {
		s.MadeMillis = int64(r.Uvarint())
	}
	if flags&recordExpires != 0 {
		s.Expires = int64(r.Uvarint())
	}
	if flags&recordSaw != 0 {
		s.Saw = r.Bytes()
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
		return Stored{}, err
	}
	return s, nil
}
