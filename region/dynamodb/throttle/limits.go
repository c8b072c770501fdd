package throttle

import (
	"encoding/binary"
	"math"
	"math/bits"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// maxBurst is how long unused provisioned capacity is kept.
	maxBurst = 300 * time.Second
	// What one of DynamoDB's partitions serves in a second.
	partitionReadUnits  = 3000
	partitionWriteUnits = 1000
	// minOnDemandRanges is the number of partitions of a new on-demand table.
	minOnDemandRanges = 4
	// maxRanges bounds the buckets of a table or index. No region serves that much.
	maxRanges = 1024
)

// throughput is the limits of a table or a global secondary index, in units a second.
type throughput struct {
	// index is 0 for the table.
	index uint16
	// reads and writes are provisioned capacity or on-demand maxima, 0 for no limit.
	reads, writes int64
	// warmReads and warmWrites are the WarmThroughput that was requested for an index.
	warmReads, warmWrites int64
}

func onDemand(t *catalog.Table) bool { return t.BillingMode == schema.PayPerRequest }

// throughputOf returns the limits of t, or of its global index x. The record of a replica has
// that region's overrides applied.
func throughputOf(t *catalog.Table, x *schema.Index) throughput {
	switch {
	case x == nil && onDemand(t):
		return throughput{reads: t.MaxReadUnits, writes: t.MaxWriteUnits}
	case x == nil:
		return throughput{reads: t.ReadUnits, writes: t.WriteUnits}
	case onDemand(t):
		return throughput{index: x.ID, reads: x.MaxReadUnits, writes: x.MaxWriteUnits, warmReads: x.WarmReadUnits, warmWrites: x.WarmWriteUnits}
	default:
		return throughput{index: x.ID, reads: x.ReadUnits, writes: x.WriteUnits, warmReads: x.WarmReadUnits, warmWrites: x.WarmWriteUnits}
	}
}

// keyRanges is the number of partitions that DynamoDB needs for a throughput. Roundtable's own
// partitions are few and much larger, so limiting those would throttle evenly spread traffic
// within the table's capacity.
func keyRanges(t *catalog.Table, p throughput) uint64 {
	needed := math.Ceil(float64(p.reads)/partitionReadUnits + float64(p.writes)/partitionWriteUnits)
	warmReads, warmWrites := max(t.WarmReadUnits, p.warmReads), max(t.WarmWriteUnits, p.warmWrites)
	warm := math.Ceil(max(float64(warmReads)/partitionReadUnits, float64(warmWrites)/partitionWriteUnits))
	least := 1.0
	if onDemand(t) {
		least = minOnDemandRanges
	}
	return uint64(min(max(needed, warm, least), maxRanges))
}

// burstOf is how much unused capacity a table may have saved. A bucket starts full, so limiting it
// to the table's age makes a new table start empty, on whichever node owns the bucket.
func burstOf(t *catalog.Table, now func() time.Time) time.Duration {
	if onDemand(t) {
		return time.Second
	}
	millis := now().UnixMilli()
	if millis == 0 { // the time is unknown
		return maxBurst
	}
	// Whole seconds, because a change of the limit makes nodes ask the owner again.
	seconds := min((millis-t.CreatedMillis)/1000, int64(maxBurst/time.Second))
	return time.Duration(max(seconds, 1)) * time.Second
}

// addAccess appends the charges of an access.
func (l *Limiter) addAccess(b *Buffer, a *Access) {
	burst := burstOf(a.Table, l.now)
	l.addResource(b, a, a.GlobalIndex(), burst, estimate(a), hashedKey(a))
	if a.Command == nil || a.Command.Kind == command.Check {
		return
	}
	// Which indexes a write changes depends on the old item, so every one must have capacity.
	for i := range a.Table.Indexes {
		x := &a.Table.Indexes[i]
		if x.Local {
			continue
		}
		if entry := b.newEntry(x, a.Command); entry != nil {
			l.addResource(b, a, x, burst, 1, entry)
		} else {
			l.addResource(b, a, x, burst, 0, nil)
		}
	}
}

// addResource appends the charges to the table or its global index x: to the whole, and to the
// range of key unless that is nil.
func (l *Limiter) addResource(b *Buffer, a *Access, x *schema.Index, burst time.Duration, units float64, key []byte) {
	p := throughputOf(a.Table, x)
	bucket := quota.Key{Table: a.Table.ID, Index: p.index, Write: a.Command != nil}
	rate, rangeRate := p.reads, partitionReadUnits
	if bucket.Write {
		rate, rangeRate = p.writes, partitionWriteUnits
	}
	if rate > 0 {
		b.charges = append(b.charges, quota.Charge{Key: bucket, Limit: quota.Limit{Rate: float64(rate), Burst: burst}, Units: units})
	}
	if key == nil || a.mode != catalog.ThrottlingEnforce {
		return
	}
	var hash [8]byte
	copy(hash[:], key)
	number, _ := bits.Mul64(binary.BigEndian.Uint64(hash[:]), keyRanges(a.Table, p))
	bucket.Partition = rangeBucket(number, l.partitionOf(a.Table, x, key))
	b.charges = append(b.charges, quota.Charge{Key: bucket, Limit: quota.Limit{Rate: float64(rangeRate), Burst: time.Second}, Units: units})
}

// estimate is the cost of an access as far as the request tells.
func estimate(a *Access) float64 {
	if a.Command == nil || a.Command.Kind != command.Put {
		return a.MinUnits
	}
	return a.MinUnits * float64(item.WriteUnits(0, a.Table.WriteSize(a.Command.Item)))
}

// hashedKey returns a key that begins with the hash of the partition key that an access addresses.
func hashedKey(a *Access) []byte {
	if a.Key == nil {
		return []byte{} // a scan from the beginning
	}
	if !a.Query || a.Index == nil || !a.Index.Local {
		return a.Key
	}
	// A local index shares the table's partitions, but its entries have another hash.
	value, _, err := item.DecodeKey(schema.CommonKey(a.Key), a.Table.Partition.Kind)
	if err != nil {
		return a.Key
	}
	if prefix, err := a.Table.PartitionPrefix(value); err == nil {
		return prefix
	}
	return a.Key
}

// newEntry returns the entry that a Put makes in an index, valid until the next call. It is nil if
// there is none, and for other commands, whose entries are not known in advance.
func (b *Buffer) newEntry(x *schema.Index, cmd *command.Command) []byte {
	if cmd.Kind != command.Put {
		return nil
	}
	d := index.Of(x)
	entry, ok, _ := d.Entry(b.entry[:0], cmd.Item, nil)
	b.entry = entry
	if !ok {
		return nil
	}
	return entry
}
