package engine

import "github.com/roundtabledb/roundtable/storage/engine/internal/badgercheck"

// maxWideSplits bounds how long splitWideTables holds up its caller.
const maxWideSplits = 64

// enlargeLevel0 lets level 0 collect about twice as much, because each of its merges rewrites the whole
// base level. A small disk does not keep enough space free for so large a merge.
func (e *Engine) enlargeLevel0() {
	p := &e.plan
	s, _, err := e.Space()
	if err != nil || p.levels(s.Total).tight < tightReserves*uint64(p.reserve) {
		return
	}
	// A range read seeks in each SSTable of level 0, so larger ones are better than more of them. The
	// deltas of a small budget cannot fill larger ones. Either way, flushes wait at 32 memtables' worth.
	tables := p.badger.NumLevelZeroTables
	if e.opts.MemoryBudget/8 <= leastMemtable && e.opts.memtable == 0 {
		tables *= 2
	} else {
		p.level0Table *= 2
	}
	p.badger = p.badger.WithNumLevelZeroTables(tables).WithNumLevelZeroTablesStall(max(16, 2*tables))
}

func (e *Engine) openCompactor() {
	if e.opts.InMemory {
		return
	}
	var err error
	if e.reclaimer.compactor, err = badgercheck.NewCompactor(e.db); err != nil {
		e.opts.Logger.Warn("snapshots will be slower, and the disk space of deleted items will be freed only by later writes", "error", err)
	}
}

// splitWideTables limits the size of later compactions. Badger puts the keys on both sides of a
// partition without recent writes into one SSTable. Moving that down would rewrite the whole
// partition in one step, which frees nothing until it ends and so can fill the disk for good.
func (e *Engine) splitWideTables() {
	<-e.guarded
	for range maxWideSplits {
		if e.reclaimer.compactor == nil || e.failed.Load() != nil {
			return
		}
		more, err := e.reclaimer.compactor.SplitWide(stepFiles, e.spareRoom())
		if err != nil {
			_ = e.fail(convert("engine.split", err))
		}
		if !more {
			return
		}
	}
}
