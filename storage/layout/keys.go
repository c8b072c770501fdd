// Package layout defines how a partition is stored in the engine: its keys, its metadata and its
// item records. It does not apply commands. Every encoding here is a stable on-disk format.
//
// Each key starts with a keyspace number and a section byte. The keyspace is local to the node,
// and changes when a snapshot replaces the partition. The rest is identical on every peer:
//
//	'c' | group u64 | sequence u64            → change log record (package change)
//	'd' | item key | transaction ID           → commit record
//	'f' | group u64 | consumer name           → sequence u64 | state
//	'i' | item key                            → Record
//	'j' | group u64 | part u8 | number u64    → change journal (package journal)
//	'k' | group u64 | sequence u64            → conflict record (package journal)
//	'l' | item key                            → transaction lock
//	'm' | group u64                           → Meta
//	'o' | partition key                       → item collection size
//	'p' | group u64 | length u8 | job [| task u32] → a job's ended tasks, or a task's position
//	'r' | group u64 | sequence u64 | part u8  → stream record (package journal)
//	's' | group u64 | index u64 | part u16    → request outcomes of a Raft entry
//	't' | seconds u64 | item key              → empty: TTL queue entry
//	'u' | group u64 | period u64 | token      → idempotency token
//	'v' | period u64 | hash u64 | kind u8 | ID | item key → idempotency token that follows its item
//	'x' | index ID u16 | entry                → empty: index entry (package index)
//
// Numbers are big-endian. Keys that belong to an item omit the group, so that several groups can
// divide one keyspace by key range. Keyspace 0 belongs to package keyspace.
package layout

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Keyspace is the node-local number that prefixes all keys of a partition.
type Keyspace uint64

// VectorKeyspace holds the node's vector indexes. They are derived from the items and belong to no
// partition, so no snapshot or hash covers them. The registry's numbers never reach it.
const VectorKeyspace Keyspace = 1 << 63

// The sections of a keyspace.
const (
	Changes       = 'c'
	CommitRecords = 'd'
	Consumers     = 'f'
	Items         = 'i'
	Journal       = 'j'
	Conflicts     = 'k'
	Locks         = 'l'
	Metadata      = 'm'
	Collections   = 'o'
	Positions     = 'p'
	StreamRecords = 'r'
	Sessions      = 's'
	TTLQueue      = 't'
	Tokens        = 'u'
	KeyedTokens   = 'v'
	Indexes       = 'x'
)

const (
	// KeyspaceSize is the length of an encoded Keyspace.
	KeyspaceSize = 8
	// PrefixSize is the length of a keyspace and a section.
	PrefixSize = KeyspaceSize + 1
	// IndexIDSize is the length of an encoded index ID.
	IndexIDSize = 2
	// HashSize is the length of the hash that an item key starts with.
	HashSize = 8
	// keyedTokenHead is the length of a KeyedTokenKey without the item key.
	keyedTokenHead = PrefixSize + 8 + HashSize + 1 + 16
)

// KeyspacePrefix returns the prefix of all keys in a keyspace.
func KeyspacePrefix(ks Keyspace) []byte { return binary.BigEndian.AppendUint64(nil, uint64(ks)) }

// AppendSection appends the prefix of all keys in a section.
func AppendSection(dst []byte, ks Keyspace, section byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(ks))
	return append(dst, section)
}

// GroupPrefix returns the prefix of a group's keys in a section.
func GroupPrefix(ks Keyspace, section byte, group uint64) []byte {
	k := AppendSection(make([]byte, 0, PrefixSize+8+10), ks, section)
	return binary.BigEndian.AppendUint64(k, group)
}

// PrefixEnd returns the exclusive upper bound of the keys with a prefix. The bound exists because a
// group or keyspace number is never all ones.
func PrefixEnd(prefix []byte) []byte {
	end := append([]byte(nil), prefix...)
	for i := len(end) - 1; ; i-- {
		if end[i]++; end[i] != 0 {
			return end[:i+1]
		}
	}
}

// ItemKey returns the key of an item record.
func ItemKey(ks Keyspace, key []byte) []byte {
	return append(AppendSection(make([]byte, 0, PrefixSize+len(key)), ks, Items), key...)
}

// MetaKey returns the key of a group's Meta.
func MetaKey(ks Keyspace, group uint64) []byte { return GroupPrefix(ks, Metadata, group) }

// ChangeKey returns the key of the change log record that starts at seq.
func ChangeKey(ks Keyspace, group, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(GroupPrefix(ks, Changes, group), seq)
}

// ConsumerKey returns the key of a change log consumer's cursor.
func ConsumerKey(ks Keyspace, group uint64, name string) []byte {
	return append(GroupPrefix(ks, Consumers, group), name...)
}

// SessionKey returns the key of one part of the request outcomes of a Raft entry.
func SessionKey(ks Keyspace, group, index uint64, part uint16) []byte {
	k := binary.BigEndian.AppendUint64(GroupPrefix(ks, Sessions, group), index)
	return binary.BigEndian.AppendUint16(k, part)
}

// StreamKey returns the key of one part of a stream record.
func StreamKey(ks Keyspace, group, number uint64, part byte) []byte {
	return append(binary.BigEndian.AppendUint64(GroupPrefix(ks, StreamRecords, group), number), part)
}

// ConflictKey returns the key of a conflict record.
func ConflictKey(ks Keyspace, group, number uint64) []byte {
	return binary.BigEndian.AppendUint64(GroupPrefix(ks, Conflicts, group), number)
}

// Sequence returns the sequence number in a ChangeKey, StreamKey or ConflictKey.
func Sequence(key []byte) uint64 {
	r := codec.Reader{Rest: key[PrefixSize+8:]}
	return r.Uint64()
}

// TTLKey returns an item's key in the TTL queue, which is ordered by expiry time.
func TTLKey(ks Keyspace, seconds int64, key []byte) []byte {
	k := make([]byte, 0, PrefixSize+8+len(key))
	k = binary.BigEndian.AppendUint64(AppendSection(k, ks, TTLQueue), uint64(seconds))
	return append(k, key...)
}

// IndexKey returns the key of a secondary index entry.
func IndexKey(ks Keyspace, id uint16, entry []byte) []byte {
	k := binary.BigEndian.AppendUint16(AppendSection(make([]byte, 0, 128), ks, Indexes), id)
	return append(k, entry...)
}

// LockKey returns the key of a transaction's lock on an item.
func LockKey(ks Keyspace, key []byte) []byte {
	return append(AppendSection(make([]byte, 0, PrefixSize+len(key)), ks, Locks), key...)
}

// CommitRecordKey returns the key of a transaction's commit record, given its primary item.
func CommitRecordKey(ks Keyspace, key []byte, id command.TxnID) []byte {
	return append(append(AppendSection(make([]byte, 0, PrefixSize+len(key)+len(id)), ks, CommitRecords), key...), id[:]...)
}

// TokenKey returns the key of an idempotency token.
func TokenKey(ks Keyspace, group, period uint64, name []byte) []byte {
	return append(binary.BigEndian.AppendUint64(GroupPrefix(ks, Tokens, group), period), name...)
}

// Hash returns the hash that an item key or a range bound starts with, padded with zeros.
func Hash(key []byte) uint64 {
	var hash [HashSize]byte
	copy(hash[:], key)
	return binary.BigEndian.Uint64(hash[:])
}

// KeyedTokenPrefix returns the prefix of a period's keyed tokens.
func KeyedTokenPrefix(ks Keyspace, period uint64) []byte {
	return binary.BigEndian.AppendUint64(AppendSection(make([]byte, 0, 128), ks, KeyedTokens), period)
}

// KeyedTokenKey returns the key of a token that belongs to an item. The item's hash comes first, so
// a partition's tokens of one period are adjacent.
func KeyedTokenKey(ks Keyspace, period uint64, kind byte, id [16]byte, key []byte) []byte {
	k := binary.BigEndian.AppendUint64(KeyedTokenPrefix(ks, period), Hash(key))
	return append(append(append(k, kind), id[:]...), key...)
}

// SplitKeyedTokenKey returns the last three arguments of KeyedTokenKey. The key must be one that a partition Owns.
func SplitKeyedTokenKey(token []byte) (kind byte, id [16]byte, key []byte) {
	return token[keyedTokenHead-len(id)-1], [16]byte(token[keyedTokenHead-len(id):]), token[keyedTokenHead:]
}

// JournalKey returns the key of a record of the change journal.
func JournalKey(ks Keyspace, group uint64, part byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(GroupPrefix(ks, Journal, group), part), number)
}
