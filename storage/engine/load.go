package engine

import (
	"bytes"
	"cmp"
	"errors"
	"math"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/internal/miniature"
)

const (
	// manyTables is the number of SSTables in the last level from which small ingested ones are merged.
	manyTables = lsm.ManyTables
	// loadCommitBytes is how much of a load occupies the flusher at a time, if it is not ingested.
	loadCommitBytes = 256 << 10
)

// LoadBytes is the size that batches for Load should have.
func (e *Engine) LoadBytes() int {
	return miniature.Size(int(clamp(e.opts.MemoryBudget/64, 2<<20, 32<<20)), 32<<10)
}

// Load is CommitBulk without atomicity or isolation: earlier views may see any part of the batch, and any
// part may remain after an error or a crash. In exchange, ascending keys of an unused range are
// ingested as one SSTable. They are then written once, instead of to a memtable's log and to every level.
//
// Load empties the batch, which keeps its memory.
func (e *Engine) Load(b *Batch) error {
	defer func() { b.ops, b.buf = b.ops[:0], b.buf[:0] }()
	if e.opts.InMemory || b.err != nil {
		return e.Commit(b)
	}
	if err := e.acquire(); err != nil {
		return err
	}
	defer e.release()
	// A crash truncates the value log, so an ingested SSTable must not point into it.
	var small, rest []operation
	size := 0
	for i, op := range b.ops {
		switch {
		case i > 0 && bytes.Compare(b.key(b.ops[i-1]), b.key(op)) >= 0:
			return e.commitInParts(b, b.ops)
		case op.kind.deletes() || len(b.value(op)) >= e.opts.large:
			rest = append(rest, op)
		default:
			small, size = append(small, op), size+op.end-op.start
		}
	}
	if size < e.LoadBytes()/2 {
		return e.commitInParts(b, b.ops)
	}
	switch err := e.failIfUnsafe(e.observe(e.ingest(&Batch{ops: small, buf: b.buf}))); {
	case err == nil:
		e.debt.paceBulk(size, e.opts.Stopping)
		return e.commitInParts(b, rest)
	case errors.Is(err, ErrClosed):
		return err
	case !errors.Is(err, errNotIngested) && !errors.Is(err, lsm.ErrBusy) && !errors.Is(err, lsm.ErrTooLarge):
		e.opts.Logger.Warn("failed to ingest an SSTable; writing its keys to the memtable", "error", err)
	}
	return e.commitInParts(b, b.ops)
}

// commitInParts commits some writes of a batch.
func (e *Engine) commitInParts(b *Batch, ops []operation) error {
	first, size := 0, 0
	for i, op := range ops {
		if size += op.end - op.start; size >= loadCommitBytes || i == len(ops)-1 {
			if err := e.CommitBulk(&Batch{ops: ops[first : i+1], buf: b.buf}); err != nil {
				return err
			}
			first, size = i+1, 0
		}
	}
	return nil
}

var errNotIngested = errors.New("engine: the batch cannot be ingested")

// ingest adds a batch of ascending keys to the last level.
func (e *Engine) ingest(b *Batch) error {
	e.ingesting <- struct{}{}
	defer func() { <-e.ingesting }()
	if err := e.failure(); err != nil {
		return err
	}
	// Before its first commit, a store is read at a timestamp below that of ingested keys.
	if e.visible.Load() == 0 {
		return errNotIngested
	}
	first, last := b.key(b.ops[0]), b.key(b.ops[len(b.ops)-1])
	if err := e.checkUnused(first, last); err != nil {
		return err
	}
	defer e.opts.Background()()
	if err := e.prepareGap(first); err != nil {
		return err
	}
	if e.reserved.starved.Load() > 0 || int64(b.Bytes()+b.Len()*writeOverhead) > e.spareBytes() {
		return errNotIngested
	}
	keys := lsm.KeyRange{First: first, Last: last}
	table, err := e.tree.NewIngestion(keys, b.Bytes())
	if err != nil {
		return err
	}
	defer table.Close()
	for _, op := range b.ops {
		w := write{key: string(b.key(op)), value: b.value(op)}
		e.cache.replace(&w)
		if table.Set(w.key, w.value, 0); table.SpillDue() {
			if err := e.tree.Spill(table, func() {}); err != nil {
				return err
			}
		}
	}
	defer e.ingestions.Add(1)
	return e.tree.Ingest(table, keys)
}

// checkUnused returns errNotIngested if Badger has a version of a key from first to last. Even a deletion
// would hide an ingested value.
func (e *Engine) checkUnused(first, last []byte) error {
	it := e.scan(lsm.Scan{Lo: first, Hi: append(bytes.Clone(last), 0), Timestamp: math.MaxUint64})
	defer it.Close()
	found, err := it.Next()
	if found != nil {
		return errNotIngested
	}
	return err
}

// prepareGap makes a gap in the last level, and merges the small SSTables before it. Like any compaction it
// pauses on a full disk, so the caller may leave it to Close.
func (e *Engine) prepareGap(key []byte) error {
	key, done := bytes.Clone(key), make(chan error, 1)
	e.maintenance.Go(func() {
		err := e.tree.SplitAt(key, e.spareBytes())
		if levels := e.db.Levels(); err == nil && levels[len(levels)-1].NumTables >= cmp.Or(e.opts.manyTables, miniature.Size(manyTables, 4)) {
			err = e.tree.MergeIngested(key, e.spareBytes())
		}
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-e.broken:
		return e.failure()
	case <-e.opts.Stopping:
		return ErrClosed
	}
}
