package engine

import "github.com/roundtabledb/roundtable/storage/engine/internal/badgercheck"

// maxWideSplits bounds how long splitWideTables holds up its caller.
const maxWideSplits = 64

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
