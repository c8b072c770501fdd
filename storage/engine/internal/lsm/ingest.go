package lsm

import (
	"slices"

	"github.com/dgraph-io/badger/v4/table"
)

// IngestedVersion is the oldest version that Badger can read. With a current one, Inspect would
// conclude that the memtables before it have been flushed.
const IngestedVersion = 1

// NewIngestion is NewTable for Ingest. keys is the range that the SSTable will have.
func (t *Tree) NewIngestion(keys KeyRange, size int) (*TableBuilder, error) {
	return t.newTable(t.formatAt(len(t.levels)-1, keys), IngestedVersion, size)
}

// Ingest adds an SSTable of NewIngestion to the last level. Badger's own StreamWriter would block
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

// maxIngestedRun is the most SSTables that MergeIngested merges.
const maxIngestedRun = 32

// MergeIngested merges the small ingested SSTables just before a key, once they are enough for a large one.
// It writes at most limit bytes.
func (t *Tree) MergeIngested(before []byte, limit int64) error {
	return t.compact(func() (*compaction, error) {
		last := len(t.levels) - 1
		tables := overlapping(*t.levels[last].tables, KeyRange{Last: before})
		for i, s := range slices.Backward(tables) {
			run := tables[i:]
			// An SSTable that is much larger than the newest is the result of an earlier merge.
			if s.MaxVersion() != IngestedVersion || plainSize(s) > min(maxFileSize/2, maxIngestedRun/2*plainSize(run[len(run)-1])) {
				break
			}
			if len(run) == maxIngestedRun || plainSize(run...)+plainSize(s) > maxFileSize {
				c := t.planLocked(last, last, run)
				c.fileSize = 2 * plainSize(run...)
				return limited(c, limit)
			}
		}
		return nil, nil
	})
}

// add commits a builder's SSTable, unless it is empty, in place of others.
func (t *Tree) add(level int, b *TableBuilder, replaced []*table.Table, pause func()) error {
	if b.empty() {
		return t.commit(nil, replaced, noPause)
	}
	written, err := t.writeTable(b, b.finish(), pause)
	if err != nil {
		return err
	}
	return t.commit(byLevel{level: {written}}, replaced, noPause)
}
