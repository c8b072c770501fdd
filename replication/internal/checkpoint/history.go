package checkpoint

import (
	"encoding/binary"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// maxEpochs bounds a history.
const maxEpochs = 64

// Mark is a position in a partition's Raft log. Marks are numbered consecutively. A restored
// partition uses the numbers of its lost marks again, but in another epoch.
type Mark struct {
	// Epoch is the random ID of the sender that wrote the mark.
	Epoch  uint32 `json:"Epoch"`
	Number uint64 `json:"Number"`
}

// append writes the epoch as a u32 and the number as a uvarint.
func (m Mark) append(b []byte) []byte {
	return binary.AppendUvarint(binary.BigEndian.AppendUint32(b, m.Epoch), m.Number)
}

func readMark(r *codec.Reader) Mark { return Mark{Epoch: readUint32(r), Number: r.Uvarint()} }

func readUint32(r *codec.Reader) uint32 {
	var b [4]byte
	copy(b[:], r.Take(4))
	return binary.BigEndian.Uint32(b[:])
}

// History lists the marks that a partition and its ancestors have committed. The zero value has none.
type History struct {
	// Head is the end of the change log at the last mark.
	Head uint64 `json:"Head"`
	// Trimmed is the number of the last mark whose epoch has been dropped.
	Trimmed uint64 `json:"Trimmed"`
	// Epochs has the last mark of each epoch, oldest first. It is replaced, never modified.
	Epochs []Mark `json:"Epochs"`
}

// Covers reports whether the last mark follows all changes up to head.
func (h History) Covers(head uint64) bool { return len(h.Epochs) > 0 && h.Head == head }

func (h History) last() Mark {
	if len(h.Epochs) == 0 {
		return Mark{}
	}
	return h.Epochs[len(h.Epochs)-1]
}

// Add returns the history with one more mark.
func (h History) Add(epoch uint32, head uint64) History {
	last, kept := h.last(), h.Epochs
	if len(kept) > 0 && last.Epoch == epoch {
		kept = kept[:len(kept)-1]
	} else if len(kept) >= maxEpochs {
		h.Trimmed, kept = kept[0].Number, kept[1:]
	}
	h.Head, h.Epochs = head, append(slices.Clip(kept), Mark{epoch, last.Number + 1})
	return h
}

// find returns Intact if the history has a mark.
func (h History) find(m Mark) Result {
	if m.Number <= h.Trimmed {
		return TooOld
	}
	i := slices.IndexFunc(h.Epochs, func(last Mark) bool { return last.Number >= m.Number })
	if i < 0 || h.Epochs[i].Epoch != m.Epoch {
		return RolledBack
	}
	return Intact
}

// Append writes Head, Trimmed and the number of epochs as uvarints, and then their marks.
func (h History) Append(b []byte) []byte {
	b = codec.AppendUvarints(b, h.Head, h.Trimmed, uint64(len(h.Epochs)))
	for _, m := range h.Epochs {
		b = m.append(b)
	}
	return b
}

// ReadHistory reads what Append wrote.
func ReadHistory(r *codec.Reader) History {
	h := History{Head: r.Uvarint(), Trimmed: r.Uvarint()}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		h.Epochs = append(h.Epochs, readMark(r))
	}
	return h
}
