package registry

import (
	"encoding/binary"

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
	err = layout.Visit(view, ks, &m, func(key, value []byte) error {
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

// CheckCounts returns how the snapshot's records differ from its counts, or nil. See Hash for pause.
func (s *Snapshot) CheckCounts(pause func() error) (*layout.CountMismatch, error) {
	var tally layout.Tally
	if err := s.visit([]byte{layout.Items, layout.Indexes}, tally.Add, pause); err != nil {
		return nil, err
	}
	return tally.Check(&s.meta), nil
}

// VisitItems calls f for each item record, with a key that begins at the section. See Hash for pause.
func (s *Snapshot) VisitItems(f func(key, value []byte), pause func() error) error {
	return s.visit([]byte{layout.Items}, f, pause)
}

// visit is like layout.Visit, but also pauses among the keys of other groups in the keyspace.
func (s *Snapshot) visit(sections []byte, f func(key, value []byte), pause func() error) error {
	read := 0
	visitSection := func(section byte) error {
		lo, hi := layout.SectionRange(s.ks, section, &s.meta)
		it := s.view.Iterate(lo, hi, false)
		defer it.Close()
		for it.Next() {
			if s.meta.Owns(it.Key()) {
				value, err := it.Value()
				if err != nil {
					return err
				}
				f(it.Key()[layout.KeyspaceSize:], value)
				read += len(value)
			}
			if read += len(it.Key()) + keyCost; read >= pauseBytes {
				read = 0
				if err := pause(); err != nil {
					return err
				}
			}
		}
		return it.Err()
	}
	for _, section := range sections {
		if err := visitSection(section); err != nil {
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
