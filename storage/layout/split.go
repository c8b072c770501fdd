package layout

import (
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
)

// InitialIndex is the applied index with which a group starts.
const InitialIndex = 10

// Split is a partition's prepared or committed split.
type Split struct {
	// Key is the first key of the right child. Left and Right are the children's groups.
	Key         []byte
	Left, Right uint64
	// PreparedIndex is the entry that prepared the split.
	PreparedIndex uint64
	// Index and Term are those of the entry that committed it, or 0.
	Index, Term uint64
	// Delta sums the changes left of Key from the preparation until the commit.
	Delta command.Totals
}

// Clone returns a copy whose Delta can be changed independently. It returns nil for nil.
func (s *Split) Clone() *Split {
	if s == nil {
		return nil
	}
	dup := *s
	dup.Delta.Indexes = slices.Clone(s.Delta.Indexes)
	return &dup
}

// Retired reports whether the partition has split. Its children then own all its keys.
func (m *Meta) Retired() bool { return m.Split != nil && m.Split.Index != 0 }

// Totals returns the partition's counts.
func (m *Meta) Totals() command.Totals {
	t := command.Totals{Items: m.Items, Bytes: m.Bytes, Tombstones: m.Tombstones}
	if m.Counts != nil {
		t.Indexes = make([]command.IndexTotal, len(m.Counts.Indexes))
		for i, x := range m.Counts.Indexes {
			t.Indexes[i] = command.IndexTotal{Items: x.Items, Bytes: x.Bytes}
		}
	}
	return t
}

// ZeroTotals returns empty totals with the partition's number of indexes.
func (m *Meta) ZeroTotals() (t command.Totals) {
	if m.Counts != nil {
		t.Indexes = make([]command.IndexTotal, len(m.Counts.Indexes))
	}
	return t
}

// SetTotals is the inverse of Totals. It replaces Counts, which other copies of m may share.
func (m *Meta) SetTotals(t command.Totals) {
	m.Items, m.Bytes, m.Tombstones = t.Items, t.Bytes, t.Tombstones
	m.Counts = m.Counts.Clone()
	for i, x := range t.Indexes {
		m.Counts.Indexes[i].Items, m.Counts.Indexes[i].Bytes = x.Items, x.Bytes
	}
}

func (m *Meta) hasSplitPart() bool {
	return m.Parent != 0 || m.Split != nil || m.CanceledSplit != 0 || m.UnkeyedTokensUntil != 0
}

// appendSplitPart appends Parent, InheritedSeq, CanceledSplit and UnkeyedTokensUntil as uvarints,
// then a byte that is 1 if the fields of Split follow in declaration order.
func (m *Meta) appendSplitPart(dst []byte) []byte {
	dst = codec.AppendUvarints(dst, m.Parent, m.InheritedSeq, m.CanceledSplit, uint64(m.UnkeyedTokensUntil))
	s := m.Split
	if s == nil {
		return append(dst, 0)
	}
	dst = codec.AppendBytes(append(dst, 1), s.Key)
	return s.Delta.Append(codec.AppendUvarints(dst, s.Left, s.Right, s.PreparedIndex, s.Index, s.Term))
}

func (m *Meta) readSplitPart(r *codec.Reader) {
	m.Parent, m.InheritedSeq, m.CanceledSplit, m.UnkeyedTokensUntil = r.Uvarint(), r.Uvarint(), r.Uvarint(), int64(r.Uvarint())
	if r.Byte() == 0 {
		return
	}
	m.Split = &Split{
		Key: r.BytesOrNil(), Left: r.Uvarint(), Right: r.Uvarint(),
		PreparedIndex: r.Uvarint(), Index: r.Uvarint(), Term: r.Uvarint(), Delta: command.ReadTotals(r),
	}
	if !m.Retired() && len(m.Split.Delta.Indexes) != len(m.ZeroTotals().Indexes) {
		r.Fail("a split with counts of other indexes")
	}
}
