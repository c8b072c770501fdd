package command

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// The codec versions of a batch and of the commands in it. One stands for the
// rules of evaluation, too: there is a new one, and a new ClusterVersion, when older peers
// could not read a batch, or would apply it differently.
const (
	plainBatch      = 1  // V1
	priorsBatch     = 2  // V1
	timedBatch      = 3  // V2
	setBatch        = 4  // V3
	countBatch      = 5  // V4
	sizeBatch       = 6  // V5
	turnBatch       = 7  // V6
	limitBatch      = 8  // V7
	loadBatch       = 9  // V8
	ninthBatch      = 10 // V9
	tenthBatch      = 11 // V10
	eleventhBatch   = 12 // V11
	twelfthBatch    = 13 // V12
	thirteenthBatch = 14 // V13
)

// A Batch is the content of one entry of a group's log:
//
//	version  u8      1; 2 with Priors; 3 for V2, 4 for V3 and so on
//	flags    u8      bit 0: with Priors; from version 3 on. Bit 1: with UnconfirmedSince, bit 2: compressed; from version 14 on
//	codec    u8      only if compressed: the compress.Codec of one block that holds all the following fields
//	time     u64     big-endian, Time
//	wall     u64     big-endian, WallMillis; from version 3 on
//	writer   u64     big-endian, Writer; from version 12 on
//	since    u64     big-endian, UnconfirmedSince; only if flagged
//	start    u64     big-endian, Start; only with since
//	base     u64     big-endian, Priors.Base; only with Priors
//	commands         each behind its length as a uvarint, and with Priors
//	                 followed by its prior in the same way
//
// A leader puts commands together as they came.
type Batch struct {
	// Level is the rules by which the batch is read and applied. Zero is
	// V1.
	Level ClusterVersion
	// Time is the hybrid time that the leader proposes for the versions that the
	// batch makes.
	Time hlc.Timestamp
	// WallMillis is the leader's wall time, in milliseconds since the Unix epoch.
	// Batches of V1 have none.
	WallMillis int64
	// Writer is a random number that the leader has drawn for its term. Unlike terms and times, it
	// does not repeat after a disk rollback. Batches below V11 have none.
	Writer uint64
	// UnconfirmedSince is when the leader's node started, as long as the other regions have not confirmed that the
	// table has lost no writes. It is 0 otherwise, and below VersionVectorGaps.
	UnconfirmedSince hlc.Timestamp
	// Start identifies the last time that all nodes of the region started. It accompanies UnconfirmedSince, and is 0
	// until the leader's node knows it.
	Start uint64
	// Commands are the encoded commands, in memory of the batch, or of its plain form if it is compressed.
	Commands [][]byte
	Priors   Priors
}

// Priors spare peers from looking up what a leader has looked up: what it found
// of the keys of a batch's commands before it proposed the batch. The zero Priors
// say nothing.
type Priors struct {
	// Base is the index up to which entries had been applied when the leader
	// looked. What it found is true for a peer that is to apply the batch next
	// after that very entry, and must not be used by any other.
	Base uint64
	// Of is, for each command, what was found, or empty. Package machine writes and
	// reads it.
	Of [][]byte
}

// The flags of a batch.
const (
	batchPriors      = 1 // from version 3 on
	batchUnconfirmed = 2 // from version 14 on
	batchCompressed  = 4 // from version 14 on
)

// Append appends the encoding of b.
func (b *Batch) Append(dst []byte) []byte {
	priors, unconfirmed := b.Priors.Of != nil, b.UnconfirmedSince != 0 && b.Level >= VersionVectorGaps
	switch {
	case b.Level >= V2:
		var flags byte
		if priors {
			flags = batchPriors
		}
		if unconfirmed {
			flags |= batchUnconfirmed
		}
		dst = append(dst, timedBatch+byte(b.Level-V2), flags)
	case priors:
		dst = append(dst, priorsBatch)
	default:
		dst = append(dst, plainBatch)
	}
	dst = binary.BigEndian.AppendUint64(dst, uint64(b.Time))
	if b.Level >= V2 {
		dst = binary.BigEndian.AppendUint64(dst, uint64(b.WallMillis))
	}
	if b.Level >= V11 {
		dst = binary.BigEndian.AppendUint64(dst, b.Writer)
	}
	if unconfirmed {
		dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(b.UnconfirmedSince)), b.Start)
	}
	if !priors {
		for _, c := range b.Commands {
			dst = codec.AppendBytes(dst, c)
		}
		return dst
	}
	dst = binary.BigEndian.AppendUint64(dst, b.Priors.Base)
	for i, c := range b.Commands {
		dst = codec.AppendBytes(codec.AppendBytes(dst, c), b.Priors.Of[i])
	}
	return dst
}

// DecodeBatch reads what Append or Compress wrote, but not the commands in it: a command
// that cannot be read is refused alone. A batch by rules that this program does
// not have is none that it may pass over: the error is of kind storage.Internal.
func DecodeBatch(b []byte) (Batch, error) {
	r := codec.Reader{Rest: b}
	batch, flags := readBatchHead(&r)
	priors := flags&batchPriors != 0
	if r.Failed() {
		return Batch{}, r.End("batch")
	}
	if batch.Level > NewestVersion {
		return Batch{}, storage.Errorf(storage.Internal,
			"an entry uses codec version %d, which is newer than this binary supports: run the same version as the region's other nodes", b[0])
	}
	if flags&batchCompressed != 0 {
		decompress(&r)
	}
	batch.Time = hlc.Timestamp(r.Uint64())
	if batch.Level >= V2 {
		batch.WallMillis = int64(r.Uint64())
	}
	if batch.Level >= V11 {
		batch.Writer = r.Uint64()
	}
	if flags&batchUnconfirmed != 0 {
		if batch.UnconfirmedSince = hlc.Timestamp(r.Uint64()); batch.UnconfirmedSince == 0 {
			r.Fail("no time of the leader's start")
		}
		batch.Start = r.Uint64()
	}
	if priors {
		batch.Priors = Priors{Base: r.Uint64(), Of: [][]byte{}}
	}
	for len(r.Rest) > 0 {
		batch.Commands = append(batch.Commands, r.Bytes())
		if priors {
			batch.Priors.Of = append(batch.Priors.Of, r.Bytes())
		}
	}
	return batch, r.End("batch")
}

// readBatchHead reads which rules a batch was written by, and its flags.
func readBatchHead(r *codec.Reader) (batch Batch, flags byte) {
	switch codec := r.Byte(); codec {
	case 0:
		r.Fail("no codec version")
	case plainBatch:
		return Batch{Level: V1}, 0
	case priorsBatch:
		return Batch{Level: V1}, batchPriors
	case timedBatch, setBatch, countBatch, sizeBatch, turnBatch, limitBatch, loadBatch, ninthBatch, tenthBatch, eleventhBatch, twelfthBatch, thirteenthBatch:
		batch.Level, flags = V2+ClusterVersion(codec-timedBatch), r.Byte()
		known := byte(batchPriors)
		if batch.Level >= VersionVectorGaps {
			known |= batchUnconfirmed
		}
		if batch.Level >= VersionCompression {
			known |= batchCompressed
		}
		if flags&^known != 0 {
			r.Fail("unknown flags")
		}
		return batch, flags
	}
	return Batch{Level: NewestVersion + 1}, 0
}
