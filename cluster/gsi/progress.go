package gsi

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// With these limits a progress fits in feed.MaxStateBytes.
const (
	maxResumeBytes = 1024
	maxReceipts    = 190
)

// progress is what a sink commits with its cursor.
type progress struct {
	// backfilled says that the scan of the partition is complete. Until then it resumes at resume.
	// A child inherits both, because its parent has delivered every item before that key.
	backfilled bool
	resume     []byte
	// source is the partition that got the receipts. The newest is last.
	source   cluster.GroupID
	receipts []receipt
}

// receipt is how many updates a partition of the index has accepted from the source. If it later
// has fewer, it was rolled back.
type receipt struct {
	target  cluster.GroupID
	updates uint64
}

const progressFormat = 1

// encode writes the format, backfilled as 0 or 1, source, resume, and the receipts. It may shorten
// resume, which repeats part of the scan.
func (p *progress) encode() []byte {
	backfilled := byte(0)
	if p.backfilled {
		backfilled = 1
	}
	b := codec.AppendUvarints([]byte{progressFormat, backfilled}, uint64(p.source))
	b = codec.AppendBytes(b, p.resume[:min(len(p.resume), maxResumeBytes)])
	for _, r := range p.receipts {
		b = codec.AppendUvarints(b, uint64(r.target), r.updates)
	}
	return b
}

// decodeProgress reads the state of a source's consumer. It leaves out the receipts of a parent.
func decodeProgress(state []byte, source cluster.GroupID) (progress, error) {
	p := progress{source: source}
	if len(state) == 0 {
		return p, nil
	}
	r := codec.Reader{Rest: state}
	if r.Byte() != progressFormat {
		r.Fail("unknown format")
	}
	p.backfilled = r.Byte() == 1
	owner := cluster.GroupID(r.Uvarint())
	p.resume = r.BytesOrNil()
	for len(r.Rest) > 0 && !r.Failed() {
		p.receipts = append(p.receipts, receipt{cluster.GroupID(r.Uvarint()), r.Uvarint()})
	}
	if owner != source {
		p.receipts = nil
	}
	return p, r.End("index progress")
}

// accepted returns the least number of updates that a partition of the index must have.
func (p *progress) accepted(target *catalog.Partition) (updates uint64) {
	for _, r := range p.receipts {
		if r.target == target.Group || r.target == target.Parent {
			updates = max(updates, r.updates)
		}
	}
	return updates
}

// add records a receipt. The oldest makes room, because a rollback loses the latest updates.
func (p *progress) add(r receipt) {
	p.receipts = slices.DeleteFunc(p.receipts, func(old receipt) bool { return old.target == r.target })
	p.receipts = append(p.receipts[max(0, len(p.receipts)+1-maxReceipts):], r)
}

// scanned estimates which share of the table's key space the backfill has covered in a partition.
func (p *progress) scanned(source *catalog.Partition) float64 {
	lo, hi := hashShare(source.Lo), 1.0
	if len(source.Hi) > 0 {
		hi = hashShare(source.Hi)
	}
	if p.backfilled {
		return hi - lo
	}
	return min(max(hashShare(p.resume), lo), hi) - lo
}

// hashShare maps the hash that a key starts with to a number from 0 to 1.
func hashShare(key []byte) float64 {
	var hash [8]byte
	copy(hash[:], key)
	return float64(binary.BigEndian.Uint64(hash[:])) / math.MaxUint64
}
