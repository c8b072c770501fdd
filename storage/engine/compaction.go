package engine

import (
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/storage/engine/internal/badgercheck"
)

const (
	// maxWideSplits bounds how long splitWideTables holds up its caller.
	maxWideSplits = 64
	// compactionPoll is how soon a compaction starts that no commit has caused, as after Badger has
	// written out a memtable.
	compactionPoll = time.Second
)

// compactions are the workers that take the place of Badger's compactors.
type compactions struct {
	wakeups, stop chan struct{}
	workers       sync.WaitGroup
}

// wake has a worker look for a compaction.
func (c *compactions) wake() {
	select {
	case c.wakeups <- struct{}{}:
	default:
	}
}

func (c *compactions) stopped() bool {
	select {
	case <-c.stop:
		return true
	default:
		return false
	}
}

// close waits for the running compactions.
func (c *compactions) close() {
	close(c.stop)
	c.workers.Wait()
}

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
	c := &e.compactions
	c.wakeups, c.stop = make(chan struct{}, 1), make(chan struct{})
	if e.opts.InMemory {
		return
	}
	var err error
	if e.reclaimer.compactor, err = badgercheck.NewCompactor(e.db); err != nil {
		e.opts.Logger.Warn("writes and snapshots will be slower, and the disk space of deleted items will be freed only by later writes", "error", err)
		return
	}
	e.reclaimer.compactor.TakeOver(e.splitWideTables)
	for range e.plan.badger.NumCompactors {
		c.workers.Go(e.runCompactions)
	}
}

func (e *Engine) runCompactions() {
	c := &e.compactions
	poll := time.NewTicker(compactionPoll)
	defer poll.Stop()
	for !c.stopped() {
		compacted, err := e.reclaimer.compactor.CompactNext()
		if err != nil {
			_ = e.fail(convert("engine.compact", err))
			return
		}
		if compacted {
			c.wake() // there may be work for two now
			continue
		}
		select {
		case <-c.wakeups:
		case <-poll.C:
		case <-c.stop:
		}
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
