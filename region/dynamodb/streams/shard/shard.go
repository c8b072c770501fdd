// Package shard maps partitions and their events to the shards and records of DynamoDB Streams.
// The Streams API and triggers share it, so both name a record alike.
package shard

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// The constant fields of a record. The last two are the userIdentity of a deletion by TTL.
const (
	EventSource  = "aws:dynamodb"
	EventVersion = "1.1"
	TTLPrincipal = "dynamodb.amazonaws.com"
	TTLType      = "Service"
)

// ID names the shard of a partition. IDs sort by shard number, so a parent precedes its children.
func ID(s *schema.Stream, p *catalog.Partition) string {
	return fmt.Sprintf("shardId-%020d-%08x", s.CreatedMillis, uint64(p.ShardNumber()))
}

// SequenceNumber is the sequence number of an event number without a time. See Position. Sequence numbers
// rise within a shard and from a parent to its children, and no two shards share one.
func SequenceNumber(p *catalog.Partition, event uint64) string { return PositionAt(0, event).In(p) }

// Record is what a stream record has besides the images and the time of its event.
type Record struct {
	// EventID is the same whenever and wherever the record is read.
	EventID string
	// EventName is INSERT, MODIFY or REMOVE.
	EventName      string
	SequenceNumber string
	Keys           item.Encoded
	SizeBytes      int64
}

var eventNames = map[journal.EventKind]string{journal.Inserted: "INSERT", journal.Modified: "MODIFY", journal.Removed: "REMOVE"}

// NewRecord describes an event of a table's partition.
func NewRecord(t *catalog.Table, p *catalog.Partition, e *journal.Event) (Record, error) {
	key, err := t.DecodeKey(e.Key)
	if err != nil {
		return Record{}, err
	}
	r := Record{EventName: eventNames[e.Kind], SequenceNumber: PositionOf(e).In(p), Keys: item.Encode(key)}
	r.EventID = eventID(t, r.SequenceNumber, e)
	for _, image := range []item.Encoded{r.Keys, e.New, e.Old} {
		if image == nil {
			continue
		}
		size, err := image.Size()
		if err != nil {
			return Record{}, err
		}
		r.SizeBytes += int64(size)
	}
	return r, nil
}

// eventID hashes a record, because a disk rollback or a forced recovery can give a sequence number without
// a time to another change.
// The hash seed stands for the table: unlike the table's ID, it is the same in all regions of a strong
// table, and it is secret, so the ID reveals nothing about the item.
//
// An earlier release may have delivered a record without an origin, which therefore keeps that ID.
func eventID(t *catalog.Table, sequenceNumber string, e *journal.Event) string {
	if e.Origin == journal.UnknownOrigin {
		return sequenceNumber
	}
	head := codec.AppendBytes(make([]byte, 0, 128), sequenceNumber)
	head = codec.AppendUvarints(head, uint64(e.Millis), uint64(e.Kind), uint64(len(e.Key)), uint64(len(e.Old)))
	h := sha256.New()
	for _, part := range [...][]byte{t.HashSeed[:], head, e.Key, e.Old, e.New} {
		h.Write(part)
	}
	return hex.EncodeToString(h.Sum(head[:0])[:16])
}
