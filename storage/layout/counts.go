package layout

import (
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Counts holds the item counts of the secondary indexes. Writes keep them current. Items that
// predate an index, or command.VersionIndexCounts, are counted by a scan in key order.
type Counts struct {
	// Next is the first key that the scan has not counted. It is unused once Done is set.
	Next []byte
	Done bool
	// Collections is the state of the item collection sizes, which the same scan computes.
	Collections CollectionState
	// Indexes is parallel to Settings.Indexes.
	Indexes []IndexCount
}

// IndexCount is the number of items in an index and their projected size.
type IndexCount struct {
	ID           uint16
	Items, Bytes int64
	// Full is set once all items are counted. Until then the count covers the keys before Next.
	Full bool
}

// CollectionState says whether a partition knows the sizes of its item collections.
type CollectionState uint8

// Sizes are tracked from command.VersionCollectionSizes on, and only for tables with an LSI.
const (
	Unmeasured CollectionState = iota
	Measuring
	Measured
)

// Counting reports whether the counting scan is in progress.
func (m *Meta) Counting() bool { return m.Counts != nil && !m.Counts.Done }

// Countable reports whether resending the index projections at a cluster version would start a
// counting scan.
func (m *Meta) Countable(clusterVersion command.ClusterVersion) bool {
	switch {
	case clusterVersion < command.VersionIndexCounts || !m.HasIndexes() || m.Retired():
		return false
	case m.Counts == nil:
		return true
	}
	return clusterVersion >= command.VersionCollectionSizes && m.Counts.Collections == Unmeasured && m.HasLocalIndex()
}

// Clone returns a copy whose counts can be changed independently. It returns nil for nil.
func (c *Counts) Clone() *Counts {
	if c == nil {
		return nil
	}
	dup := *c
	dup.Indexes = slices.Clone(c.Indexes)
	return &dup
}

// Includes reports whether the count of the i-th index covers key, so that a write must adjust it.
// Otherwise the scan counts the item later.
func (c *Counts) Includes(i int, key []byte) bool {
	return c != nil && (c.Indexes[i].Full || string(key) < string(c.Next))
}

// append encodes c without Collections, which Meta.Append adds from format 5 on:
//
//	done     u8     0 or 1
//	next     uvarint length, bytes
//	indexes  uvarint count, then for each: id, items and bytes as uvarints, full u8
func (c *Counts) append(dst []byte) []byte {
	flag := func(dst []byte, set bool) []byte {
		if set {
			return append(dst, 1)
		}
		return append(dst, 0)
	}
	dst = codec.AppendBytes(flag(dst, c.Done), c.Next)
	dst = binary.AppendUvarint(dst, uint64(len(c.Indexes)))
	for _, x := range c.Indexes {
		for _, n := range [...]uint64{uint64(x.ID), uint64(x.Items), uint64(x.Bytes)} {
			dst = binary.AppendUvarint(dst, n)
		}
		dst = flag(dst, x.Full)
	}
	return dst
}

func readCounts(r *codec.Reader) *Counts {
	c := &Counts{Done: r.Byte() != 0, Next: r.BytesOrNil()}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		c.Indexes = append(c.Indexes, IndexCount{
			ID: uint16(r.Uvarint()), Items: int64(r.Uvarint()), Bytes: int64(r.Uvarint()), Full: r.Byte() != 0,
		})
	}
	return c
}
