package layout

// recordOverhead is about what the key and header of a record add to its counted size.
const recordOverhead = 64

// EstimatedSize returns roughly how many bytes the partition's items, index entries and stream
// records take. Change logs and journals are not counted.
func (m *Meta) EstimatedSize() uint64 {
	size := m.Bytes + m.EventBytes + (m.Items+m.Tombstones)*recordOverhead
	if m.Counts != nil {
		for _, c := range m.Counts.Indexes {
			size += c.Bytes + c.Items*recordOverhead
		}
	}
	return uint64(max(size, 0))
}
