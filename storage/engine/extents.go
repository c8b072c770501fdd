package engine

import (
	"bytes"
	"slices"
)

// versionBytes is the length of the timestamp that Badger appends to the keys in an SSTable.
const versionBytes = 8

// Extent is an amount of data, in plain bytes, that starts at a key.
type Extent struct {
	Key   []byte
	Bytes int64
}

// Extents estimates how the data in [lo, hi) is distributed, without reading it. It lists the
// SSTables that lie within the range, in key order. Recent writes and the value log are not included.
func (e *Engine) Extents(lo, hi []byte) ([]Extent, error) {
	if err := e.acquire(); err != nil {
		return nil, err
	}
	defer e.release()
	var found []Extent
	tables := e.db.Tables
	if e.tree != nil {
		tables = e.tree.Tables
	}
	for _, t := range tables() {
		first, last := t.Left[:len(t.Left)-versionBytes], t.Right[:len(t.Right)-versionBytes]
		if bytes.Compare(first, lo) >= 0 && bytes.Compare(last, hi) < 0 {
			found = append(found, Extent{Key: bytes.Clone(first), Bytes: int64(t.UncompressedSize)})
		}
	}
	slices.SortFunc(found, func(a, b Extent) int { return bytes.Compare(a.Key, b.Key) })
	return found, nil
}
