package engine

import (
	"time"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

const (
	// maxWideSplits bounds how long splitWideTables holds up its caller.
	maxWideSplits = 64
	// compactionPoll is how soon a compaction starts that no commit has caused, as after Badger has
	// written out a memtable.
	compactionPoll = time.Second
)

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

// openCompactor takes over compactions. Badger's compactors have run until now, because it cannot
// open with a full level 0 otherwise.
func (e *Engine) openCompactor() {
	if e.opts.InMemory {
		return
	}
	var err error
	if e.reclaimer.compactor, err = lsm.NewCompactor(e.db); err != nil {
		e.opts.Logger.Warn("writes and snapshots will be slower, and the disk space of deleted items will be freed only by later writes", "error", err)
		return
	}
	e.reclaimer.compactor.TakeOver(e.runCompactions, e.splitWideTables)
}

func (e *Engine) runCompactions(stop <-chan struct{}) {
	poll := time.NewTicker(compactionPoll)
	defer poll.Stop()
	for {
		select {
		case <-stop:
			return
		case <-e.compactionWakeups:
		case <-poll.C:
		}
		for more := true; more; {
			var err error
			if more, err = e.reclaimer.compactor.CompactNext(); err != nil {
				_ = e.fail(convert("engine.compact", err))
				return
			}
			select {
			case <-stop:
				return
			default:
			}
			if more {
				e.wakeCompactions() // there may be work for two now
			}
		}
	}
}

// wakeCompactions has a worker look for a compaction.
func (e *Engine) wakeCompactions() {
	select {
	case e.compactionWakeups <- struct{}{}:
	default:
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
