package throttle

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// rangeBits is the part of quota.Key.Partition that numbers the key range. The rest names the child
// of a split.
const rangeBits = 16

// Rejection is a request that only the limit of its key range has rejected.
type Rejection struct {
	// Table is the region's record, and Group the partition that stores Key.
	Table *catalog.Table
	Group cluster.GroupID
	// Range numbers the key range.
	Range uint64
	Write bool
	// Key is valid during the call only.
	Key []byte
}

// Partitions connects a Limiter to the clusters that store the tables.
type Partitions interface {
	// Stored returns the record that has a strong table's partitions, or nil.
	Stored(t *catalog.Table) *catalog.Table
	// Rejected is called for rejections that a split could prevent. It must not block.
	Rejected(r Rejection)
}

// UsePartitions makes sustained throttling lead to splits. Call it before the Limiter is used.
func (l *Limiter) UsePartitions(p Partitions) { l.partitions = p }

// partitionOf returns the partition that stores a key of a table or of its global index x, or nil
// if there is none. An index that lives in its table's partitions has none.
func (l *Limiter) partitionOf(t *catalog.Table, x *schema.Index, key []byte) *catalog.Partition {
	if t.Strong != nil && l.partitions != nil {
		t = l.partitions.Stored(t)
	}
	switch {
	case t == nil:
		return nil
	case x == nil:
		return t.Find(key)
	case t.IndexPartitioned(x.ID):
		return t.IndexTable(x.ID).Find(key)
	}
	return nil
}

// rangeBucket numbers the bucket of a key range. A split cuts the range in two, each with the whole
// limit. The partitions that a table was created with cut nothing.
func rangeBucket(number uint64, p *catalog.Partition) uint64 {
	if p == nil || p.Parent == 0 {
		return number + 1
	}
	return uint64(p.Group)<<rangeBits | (number + 1)
}

// reportRejections reports the accesses that a split would have let through. A Scan has no key of
// its own to split at.
func (l *Limiter) reportRejections(b *Buffer, accesses []Access) {
	tableLimit := func(c quota.Charge) bool { return c.Exceeded && c.Key.Partition == 0 }
	for i := range accesses {
		a := &accesses[i]
		if l.partitions == nil || !a.Rejected || a.Scan || a.exceedsAccount() || slices.ContainsFunc(a.charges, tableLimit) {
			continue
		}
		for _, c := range a.charges {
			if c.Exceeded {
				l.reportRejection(b, a, c.Key)
			}
		}
	}
}

func (l *Limiter) reportRejection(b *Buffer, a *Access, bucket quota.Key) {
	x, key := indexOf(a.Table, bucket), hashedKey(a)
	if x != nil && bucket.Write {
		key = b.newEntry(x, a.Command)
	}
	if p := l.partitionOf(a.Table, x, key); p != nil {
		number := bucket.Partition & (1<<rangeBits - 1)
		l.partitions.Rejected(Rejection{Table: a.Table, Group: p.Group, Range: number, Write: bucket.Write, Key: key})
	}
}

// indexOf returns the global index that a bucket belongs to, or nil.
func indexOf(t *catalog.Table, bucket quota.Key) *schema.Index {
	if at := slices.IndexFunc(t.Indexes, func(x schema.Index) bool { return x.ID == bucket.Index }); at >= 0 {
		return &t.Indexes[at]
	}
	return nil
}
