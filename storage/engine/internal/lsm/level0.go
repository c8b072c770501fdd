package lsm

// The calls of this file must not run concurrently with each other, or with a commit to Badger.
// Those that take pause call it between short slices of work.

// MemtableFull reports whether the memtable must be flushed before the next commit. Otherwise Badger
// would flush it.
func (t *Tree) MemtableFull() bool { return t.memtable.full() }

// MemtableBytes is about the plain size of the SSTable that FlushMemtable would write, and 0 for none.
func (t *Tree) MemtableBytes() int64 {
	if list := t.memtable.list(); !list.Empty() {
		return list.MemSize()
	}
	return 0
}

// FlushMemtable writes the memtable to level 0, and replaces it and its log with empty ones.
func (t *Tree) FlushMemtable(pause func()) error {
	b, err := t.newSpillingBuilder(t.format(Ordinary), t.MemtableBytes())
	if err != nil {
		return err
	}
	defer b.Close()
	it := t.memtable.list().NewUniIterator(false)
	defer it.Close()
	work := 0
	for it.Rewind(); it.Valid(); it.Next() {
		value := it.Value()
		if b.add(it.Key(), value); b.SpillDue() {
			if err := t.Spill(b, pause); err != nil {
				return err
			}
		}
		if work += keyCost + len(value.Value); work >= sliceBytes {
			pause()
			work = 0
		}
	}
	if err := t.add(0, b, nil, pause); err != nil {
		return err
	}
	return t.memtable.replace()
}

// AddToLevel0 commits an SSTable as if a memtable had been flushed.
//
// The memtable must be empty. Inspect assumes that every commit older than an SSTable is in some SSTable,
// and a compaction could drop a deletion that hides a value in the memtable.
func (t *Tree) AddToLevel0(b *TableBuilder, pause func()) error { return t.add(0, b, nil, pause) }
