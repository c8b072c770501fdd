package datadir

import (
	"bytes"
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Sizes in bytes, without compression. Those with a key apply until a table fills an SSTable with one kind of record.
const (
	// itemOverhead and streamOverhead are what a record adds to the item and its key.
	itemOverhead    = 54
	streamOverhead  = 40
	usualKey        = 24
	usualIndexEntry = 75
	// changeOverhead is what a change in the change log adds to its key.
	changeOverhead = 24
	// maxInlineRecord is the mean size of stream records up to which few of them are in the value log.
	maxInlineRecord = 8 << 10
)

// StoreUsage is what one node knows of its store without reading it.
type StoreUsage struct {
	Peers                      []PeerUsage
	SSTables                   []engine.SSTable
	VectorBytes, SnapshotBytes int64
	GarbageBytes               int64
	// CompressionRatio is that of the whole store.
	CompressionRatio float64
}

// PeerUsage is the counters of a partition.
type PeerUsage struct {
	Keyspace layout.Keyspace
	Meta     layout.Meta
	// Journal may be nil.
	Journal *journal.State
}

// section is one kind of record of a table.
type section struct {
	table string
	kind  byte
}

// sample adds up the SSTables that lie within a section. keyBytes extrapolates from their first and last keys.
type sample struct{ keys, keyBytes, bytes, storedBytes int64 }

// mean returns total per key, or fallback for an empty sample.
func (s sample) mean(total, fallback int64) int64 {
	if s.keys == 0 {
		return fallback
	}
	return total / s.keys
}

func (s *StoreUsage) samples() map[section]sample {
	tables := make(map[layout.Keyspace]string, len(s.Peers))
	for i := range s.Peers {
		tables[s.Peers[i].Keyspace] = s.Peers[i].Meta.Table
	}
	samples := map[section]sample{}
	for _, t := range s.SSTables {
		if len(t.First) < layout.PrefixSize || !bytes.HasPrefix(t.Last, t.First[:layout.PrefixSize]) {
			continue
		}
		if table, ok := tables[layout.Keyspace(binary.BigEndian.Uint64(t.First))]; ok {
			at := section{table, t.First[layout.KeyspaceSize]}
			sum, key := samples[at], int64((len(t.First)+len(t.Last))/2-layout.PrefixSize)
			samples[at] = sample{sum.keys + t.Keys, sum.keyBytes + t.Keys*key, sum.bytes + t.PlainBytes, sum.storedBytes + t.Bytes}
		}
	}
	return samples
}

// stored returns the disk space of some records that have so many plain bytes. Large ones are in the value log, of
// which the sample says nothing.
func (s *StoreUsage) stored(of sample, records, bytes int64) int64 {
	ratio := s.CompressionRatio
	if of.storedBytes > 0 && bytes <= records*maxInlineRecord {
		ratio = float64(of.bytes) / float64(of.storedBytes)
	}
	return int64(float64(bytes) / max(ratio, 1))
}

// estimate returns the size of each kind, without regard to the files.
func (s *StoreUsage) estimate() UsageEstimate {
	e, samples := UsageEstimate{Indexes: s.VectorBytes, Snapshots: s.stored(sample{}, 0, s.SnapshotBytes), Garbage: max(0, s.GarbageBytes)}, s.samples()
	for i := range s.Peers {
		m := &s.Peers[i].Meta
		items, entries := samples[section{m.Table, layout.Items}], samples[section{m.Table, layout.Indexes}]
		key := items.mean(items.keyBytes, usualKey)
		size := s.stored(items, m.Items+m.Tombstones, max(0, m.Bytes+(m.Items+m.Tombstones)*(key+itemOverhead)))
		if m.IndexState != nil {
			e.Indexes += size
		} else {
			e.Items += size
		}
		if m.Counts != nil {
			for _, c := range m.Counts.Indexes { // entries hold only keys, whatever the projection
				e.Indexes += s.stored(entries, c.Items, max(0, c.Items)*entries.mean(entries.bytes, usualIndexEntry))
			}
		}
		records := samples[section{m.Table, layout.StreamRecords}]
		e.Streams += s.stored(records, int64(m.NextEvent-m.FirstEvent), streamBytes(m, records))
		conflicts := int64(m.NextConflict-m.FirstConflict) * (size / max(1, m.Items+m.Tombstones))
		e.Journals += s.stored(sample{}, 0, journalBytes(s.Peers[i].Journal)+int64(m.NextSeq-m.FirstSeq)*(key+changeOverhead)) + conflicts
	}
	return e
}

// streamBytes corrects the counter, which has both images in full. A small record stores the old one
// as a difference, and so takes as little as half.
func streamBytes(m *layout.Meta, s sample) int64 {
	records := int64(m.NextEvent - m.FirstEvent)
	counted := m.EventBytes + records*streamOverhead
	if s.keys == 0 || counted > records*maxInlineRecord {
		return counted
	}
	return min(max(records*(s.bytes/s.keys), counted/2), counted)
}

// journalBytes is the backlog of the slowest consumer.
func journalBytes(s *journal.State) (bytes int64) {
	if s != nil {
		for i := range s.Consumers {
			bytes = max(bytes, s.Backlog(&s.Consumers[i]))
		}
	}
	return bytes
}
