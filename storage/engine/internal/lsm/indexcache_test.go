package lsm

import (
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestIndexesOfDeletedTablesLeaveTheCache(t *testing.T) {
	tree := openTreeWith(t, badgerOptions(t.TempDir()).WithEncryptionKey(make([]byte, 32)).WithIndexCacheSize(1<<20))
	for i := range 4 {
		addToLevel0(t, tree, uint64(i+1), func(b *TableBuilder) { b.Set(testKey(i), []byte("value"), 0) })
	}
	tables := slices.Clone(*tree.levels[0].tables)
	remove := func(s *table.Table, wantCached ...bool) {
		t.Helper()
		must.Succeed(t, tree.commit(0, nil, []*table.Table{s}, noPause))
		tree.indexes.Wait()
		for i, want := range wantCached {
			if _, cached := tree.indexes.Get(tables[i].ID()); cached != want {
				t.Errorf("after the deletion of SSTable %d, the index of %d is cached: %t", s.ID(), tables[i].ID(), cached)
			}
		}
	}
	remove(tables[0], false, true, true, true)
	reader := tables[1].NewIterator(0)
	remove(tables[1], false, true, true, true)
	reader.Rewind()
	must.Succeed(t, reader.Close())
	remove(tables[2], false, false, false, true)
}
