package keyspace

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/layout"
)

// A sibling's snapshot can derive its index and TTL entries from a second pass over its items, instead of
// scanning the entries of all siblings. It does so only if the first pass shows that they have the checksum
// of the stored entries. They then take the place of the TTL queue, in the order of their items.

// deriveFactor is how many times more a scan must read than the second pass. Deriving costs CPU time,
// and the receiver cannot ingest unsorted entries.
const deriveFactor = 4

// derivation is decided once for a snapshot, so that all attempts yield the same chunks.
type derivation struct {
	cheaper bool
	// stored is the checksum of the stored entries.
	stored uint64
}

// planDerivation keeps the stored order if the receiver has chunks of an earlier snapshot of the same state.
// Should those hold derived entries, the content hash makes the transfer start over.
func (s *Snapshot) planDerivation(first uint32) *derivation {
	sum, last, ok := s.trackedSum()
	itemsCost := s.meta.Bytes + (s.meta.Items+s.meta.Tombstones)*keyCost
	return &derivation{cheaper: ok && first == 0 && last.cost > deriveFactor*itemsCost, stored: sum}
}

// writeFrom writes the pairs from a mark on.
func (w *chunkWriter) writeFrom(from mark) error {
	s := w.snapshot
	if s.derivation == nil {
		s.derivation = s.planDerivation(w.first)
	}
	walk, sections, start := walker{snapshot: s, pause: s.progress}, layout.ReplicatedSections(), from.key
	for _, w.section = range sections[slices.Index(sections, from.section):] {
		var err error
		switch derive := s.derivation.cheaper && w.derivedSum == s.derivation.stored; {
		case w.section == layout.Items:
			err = walk.section(layout.Items, start, w.item)
		case !derive || !isEntrySection(w.section):
			err = walk.section(w.section, start, w.pair)
		case w.section == layout.TTLQueue:
			err = walk.section(layout.Items, start, w.entriesOfItem)
		}
		if err != nil {
			return err
		}
		start = nil
	}
	return nil
}

func (w *chunkWriter) item(key, record []byte) error {
	s := w.snapshot
	if s.omitTombstones && layout.IsTombstone(record) {
		return nil
	}
	err := w.pair(key, record)
	if s.derivation.cheaper {
		s.shared.entriesOf(&s.meta, key, record, func(entry []byte) { w.derivedSum += entryHash(entry, nil) })
	}
	return err
}

// entriesOfItem ends chunks only between items, where a mark can resume.
func (w *chunkWriter) entriesOfItem(key, record []byte) error {
	if len(w.chunk) >= chunkBytes {
		if err := w.cutBefore(key); err != nil {
			return err
		}
	}
	s := w.snapshot
	s.shared.entriesOf(&s.meta, key, record, func(entry []byte) { w.append(entry, nil) })
	return nil
}
