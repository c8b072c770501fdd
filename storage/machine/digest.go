package machine

import (
	"bytes"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Anti-entropy compares a table across regions without transferring items. An item's bucket depends
// only on its key, not on a region's partitions or hash seed. A bucket's sum is an
// order-independent hash of keys and versions. Tombstones are excluded, because one region may have
// collected a tombstone that another still holds. A version does not identify a merged item, so the
// hash then covers the item too. It never covers merge metadata, which tombstone GC lets differ.

// DigestBuckets is the number of buckets per table. It and the hash must be the same in all
// regions.
const DigestBuckets = 1 << bucketBits

const bucketBits = 18

// digestBytes bounds the keys and records that one Digest reads.
const digestBytes = 1 << 20

// Buckets is a bitmap of buckets. The zero value is empty.
type Buckets []byte

// Add adds a bucket.
func (b *Buckets) Add(bucket uint32) {
	if len(*b) == 0 {
		*b = make(Buckets, DigestBuckets/8)
	}
	(*b)[bucket/8] |= 1 << (bucket % 8)
}

// Has reports whether a bucket is in the set.
func (b Buckets) Has(bucket uint32) bool {
	return int(bucket/8) < len(b) && b[bucket/8]&(1<<(bucket%8)) != 0
}

// DigestRequest asks for the digest of some of a partition's items.
type DigestRequest struct {
	// From is the first key to read, or nil for the start. Limit bounds the number of keys.
	From  []byte
	Limit int
	// Until excludes versions with a later time.
	Until hlc.Timestamp
	// Wanted requests the records in these buckets instead of sums.
	Wanted Buckets
	// To, if set, is the key before which to stop. A peer of an earlier release ignores it.
	To []byte
}

// Digest summarizes a range of a partition's items.
type Digest struct {
	// Items is the number of items covered.
	Items int
	// Sums maps each bucket to its sum.
	Sums map[uint32]uint64
	// States holds the keys and versions in the wanted buckets, including tombstones, and what IsMissingWrites
	// needs of their merge metadata.
	States []layout.Record
	// Head is the number of the newest change when the states were read.
	Head uint64
	// Next is the resume key, or nil at the end.
	Next []byte
}

// Digest hashes keys and versions as of the last commit.
func (p *Partition) Digest(q DigestRequest) (Digest, error) {
	if err := p.serving(); err != nil {
		return Digest{}, err
	}
	view := p.engine.View()
	defer view.Close()
	m, err := layout.ReadMeta(view, p.ks, p.group)
	if err != nil {
		return Digest{}, p.readError(err)
	}
	d := Digest{Sums: map[uint32]uint64{}, Head: m.NextSeq - 1}
	lo, hi := p.bounds(&PageRequest{Lo: q.From, Hi: q.To})
	if lo == nil {
		return d, p.serving()
	}
	it := view.IterateBounded(lo, hi, p.garbageLimit)
	defer it.Close()
	for keys, size := 0, 0; it.Next(); keys++ {
		key := it.Key()[layout.PrefixSize:]
		if keys >= q.Limit || size >= digestBytes {
			d.Next = append([]byte(nil), key...)
			return d, p.serving()
		}
		record, err := it.Value()
		if err != nil {
			return Digest{}, p.readError(err)
		}
		size += len(key) + len(record)
		s, err := layout.DecodeRecord(record, p.region)
		if err != nil {
			return Digest{}, err
		}
		if s.Version.Time > q.Until {
			continue
		}
		if err := d.add(key, &s, q.Wanted); err != nil {
			return Digest{}, err
		}
	}
	if atGarbageLimit(it) {
		d.Next = resumeKey(it)[layout.PrefixSize:]
	} else if err := p.iterated(it); err != nil {
		return Digest{}, err
	}
	return d, p.serving()
}

func (d *Digest) add(key []byte, s *layout.Record, wanted Buckets) error {
	if s.Exists {
		d.Items++
	}
	common := schema.CommonKey(key)
	hash := xxhash.Sum64(common)
	bucket := uint32(hash >> (64 - bucketBits))
	switch {
	case wanted.Has(bucket):
		state := layout.Record{Key: append([]byte(nil), key...), Version: s.Version, Exists: s.Exists, Tombstone: s.Tombstone}
		if s.Metadata != nil {
			var err error
			if state.Metadata, err = stateOf(s).Summary(); err != nil {
				return err
			}
			state.Saw = bytes.Clone(s.Saw)
		}
		d.States = append(d.States, state)
	case len(wanted) == 0 && s.Exists:
		var room [64]byte
		summed := s.Version.Append(binary.BigEndian.AppendUint64(room[:0], hash))
		if s.Metadata != nil {
			summed = binary.BigEndian.AppendUint64(summed, xxhash.Sum64(s.Item))
		}
		d.Sums[bucket] += xxhash.Sum64(summed)
	}
	return nil
}
