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

func (h *contentHash) sum() uint64 { return h.digest.Sum64() }
