package keyspace

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Hash returns a hash of a group's whole state, and the applied index of that state. Peers at the
// same index have the same hash.
func Hash(e *engine.Engine, ks layout.Keyspace, group uint64) (index, sum uint64, err error) {
	view := e.View()
	defer view.Close()
	m, err := layout.ReadMeta(view, ks, group)
	if err != nil {
		return 0, 0, err
	}
	h := newContentHash()
	h.add([]byte{layout.Metadata}, m.Append(nil))
	err = layout.Visit(view, ks, &m, nil, func(key, value []byte) error {
		h.add(key, value)
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	return m.AppliedIndex, h.sum(), nil
}

// pauseBytes is about how much Snapshot.Hash reads between two pauses. A key counts as keyCost more
// than its length.
const (
	pauseBytes = 256 << 10
	keyCost    = 256
)

// Hash returns a hash of the snapshot. Each key and value goes through normalize, which passes what
// should count to add. pause is called every millisecond or so, and ends the hash with its error.
func (s *Snapshot) Hash(normalize func(key, value []byte, add func(key, value []byte)), pause func() error) (uint64, error) {
	h := newContentHash()
	add := h.add
	add([]byte{layout.Metadata}, s.meta.Append(nil))
	if err := s.visit(layout.ReplicatedSections(), func(key, value []byte) { normalize(key, value, add) }, pause); err != nil {
		return 0, err
	}
	return h.sum(), nil
}

// HashUnordered is Hash and CheckCounts in one pass, with another hash function: index and TTL entries
// enter it as a checksum, which may come from a sibling's scan. Equal results show equal states, but only
// Hash can show that states differ.
func (s *Snapshot) HashUnordered(normalize func(key, value []byte, add func(key, value []byte)), pause func() error) (uint64, *layout.CountMismatch, error) {
	h := newContentHash()
	add := h.add
	add([]byte{layout.Metadata}, s.meta.Append(nil))
	entries, mismatch, err := s.check(layout.ReplicatedSections(), func(key, value []byte) { normalize(key, value, add) }, pause)
	add([]byte{layout.Indexes}, binary.BigEndian.AppendUint64(nil, entries))
	return h.sum(), mismatch, err
}

// CheckCounts returns how the snapshot's records differ from its counts, or nil. See Hash for pause.
func (s *Snapshot) CheckCounts(pause func() error) (*layout.CountMismatch, error) {
	sections := []byte{layout.Items, layout.Indexes}
	if s.shared.registry != nil {
		sections = []byte{layout.Items, layout.TTLQueue, layout.Indexes} // a shared scan covers both
	}
	_, mismatch, err := s.check(sections, func(_, _ []byte) {}, pause)
	return mismatch, err
}

// check checks the counts. It returns the checksum of the index and TTL entries, and passes all other records to f.
func (s *Snapshot) check(sections []byte, f func(key, value []byte), pause func() error) (entries uint64, _ *layout.CountMismatch, _ error) {
	var tally layout.Tally
	compare := tally.Check
	entries, reused := s.reuseScan()
	if reused {
		sections, compare = slices.DeleteFunc(sections, isEntrySection), tally.CheckItems
	}
	err := s.visit(sections, func(key, value []byte) {
		if tally.Add(key, value); isEntrySection(key[0]) {
			entries += entryHash(key, value)
		} else {
			f(key, value)
		}
	}, pause)
	if err != nil {
		return 0, nil, err
	}
	return entries, compare(&s.meta), nil
}

// VisitItems calls f for each item record, with a key that begins at the section. See Hash for pause.
func (s *Snapshot) VisitItems(f func(key, value []byte), pause func() error) error {
	return s.visit([]byte{layout.Items}, f, pause)
}

// visit is like layout.Visit, but also pauses among the keys of other groups in the keyspace.
func (s *Snapshot) visit(sections []byte, f func(key, value []byte), pause func() error) error {
	w := walker{snapshot: s, pause: pause}
	for _, section := range sections {
		err := w.section(section, nil, func(key, value []byte) error {
			f(key, value)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// contentHash hashes a list of pairs. Length prefixes make the input unambiguous.
type contentHash struct {
	digest  *xxhash.Digest
	pairs   uint64
	lengths []byte
}

func newContentHash() *contentHash { return &contentHash{digest: xxhash.New()} }

func (h *contentHash) add(key, value []byte) {
	h.lengths = binary.AppendUvarint(h.lengths[:0], uint64(len(key)))
	h.lengths = binary.AppendUvarint(h.lengths, uint64(len(value)))
	h.digest.Write(h.lengths)
	h.digest.Write(key)
	h.digest.Write(value)
	h.pairs++
}

func (h *contentHash) clone() *contentHash {
	digest := *h.digest
	return &contentHash{digest: &digest, pairs: h.pairs}
}

func (h *contentHash) sum() uint64 { return h.digest.Sum64() }
