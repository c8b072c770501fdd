package lsm

import "github.com/dgraph-io/badger/v4/table"

// IngestedVersion is the oldest version that Badger can read. With a current one, Inspect would
// conclude that the memtables before it have been flushed.
const IngestedVersion = 1

// Ingest adds an SSTable of IngestedVersion to the last level. Badger's own StreamWriter would block
// all other writes. keys is the SSTable's range, in which Badger must have no version of any key.
//
// ErrBusy says that an SSTable or a compaction spans the keys.
func (t *Tree) Ingest(b *TableBuilder, keys KeyRange) error {
	last := len(t.levels) - 1
	return t.exclusively(func() (*compaction, error) {
		if len(overlapping(*t.levels[last].tables, keys)) > 0 {
			return nil, ErrBusy
		}
		return &compaction{from: last, to: last, keys: keys}, nil
	}, func(*compaction) error { return t.add(last, b, nil, noPause) })
}

// add commits a builder's SSTable, unless it is empty, in place of others.
func (t *Tree) add(level int, b *TableBuilder, replaced []*table.Table, pause func()) error {
	if b.empty() {
		return t.commit(level, nil, replaced, noPause)
	}
	written, err := t.writeTable(b, b.finish(), pause)
	if err != nil {
		return err
	}
	return t.commit(level, []*table.Table{written}, replaced, noPause)
}
