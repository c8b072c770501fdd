package engine

import (
	"cmp"
	"context"
	"errors"
	"runtime/pprof"
	"time"
)

// lookForRoom is how long a flush that finds no room on the disk waits for it.
const lookForRoom = time.Second

// lookupCost is how many bytes a flush writes in the time that it takes to look up a deleted key.
const lookupCost = 1 << 10

// measuredKeys is how many keys tableBytes passes in the time that a flush takes for writerBytes.
const measuredKeys = 2000

// flusher is the one goroutine that writes to Badger, between Open and Close.
// It writes frozen deltas and makes checkpoints.
type flusher struct {
	frozen     chan struct{} // one token when a delta was frozen for its size
	calls      chan flusherCall
	stop, done chan struct{}
	err        error // of the last checkpoint, when done
	// large says that the last delta was large enough for an SSTable of its own.
	large bool
	// lastTable is the timestamp of the last commit that bypassed the memtable.
	lastTable uint64
	// overflow counts the SSTables that were added to a full level 0 because of damage.
	overflow int
	// background is set while a delta is written out.
	background *backgroundWork
}

type flusherCall struct {
	work  func() error
	reply chan error
}

// onFlusher runs work on the flusher's goroutine, unless the engine has failed. The caller must have
// acquired the engine.
func (e *Engine) onFlusher(work func() error) error {
	reply := make(chan error, 1)
	e.flusher.calls <- flusherCall{work, reply}
	return <-reply
}

func (e *Engine) startFlusher() {
	e.flusher = flusher{
		frozen: make(chan struct{}, 1),
		calls:  make(chan flusherCall),
		stop:   make(chan struct{}),
		done:   make(chan struct{}),
	}
	go pprof.Do(context.Background(), pprof.Labels("roundtable", "engine flusher"), func(context.Context) {
		defer close(e.flusher.done)
		e.flusher.err = e.runFlusher()
	})
}

// runFlusher returns the error of the checkpoint that it ends with. Errors on
// the way stop the engine, and everybody else learns of them from that. Only for want
// of room a flush is tried again, while commits wait and reads go on.
func (e *Engine) runFlusher() error {
	again := time.NewTimer(0)
	again.Stop()
	defer again.Stop()
	flush := func() {
		if e.failed.Load() != nil {
			return
		}
		err := e.flush()
		if err == nil && e.collector.needsCheckpoint() {
			err = e.checkpoint()
		}
		if errors.Is(err, ErrDiskFull) {
			e.failIfStopping(err)
			again.Reset(lookForRoom)
		}
	}
	for {
		select {
		case <-e.flusher.frozen:
			flush()
		case <-again.C:
			flush()
		case step := <-e.sweeper.steps:
			step()
		case call := <-e.flusher.calls:
			err := e.failure()
			if err == nil {
				err = call.work()
			}
			if errors.Is(err, ErrDiskFull) {
				again.Reset(lookForRoom) // it may have frozen a delta
			}
			call.reply <- err
		case <-e.flusher.stop:
			if e.failed.Load() != nil {
				return nil
			}
			if err := e.checkpoint(); err != nil {
				return err
			}
			return e.flushMemtable()
		}
	}
}

// failIfStopping releases the commits that wait for space and thereby hold up a shutdown.
func (e *Engine) failIfStopping(err error) {
	select {
	case <-e.opts.Stopping:
	default:
		return
	}
	e.mu.RLock()
	waiting := e.mu.waiting > 0
	e.mu.RUnlock()
	if waiting {
		_ = e.fail(err)
	}
}

// freezeLocked makes the active delta the frozen one, of which there must be
// none.
func (e *Engine) freezeLocked() {
	d := e.deltas.Load()
	if d.frozen != nil {
		panic("engine: a delta that was not flushed would be lost")
	}
	e.deltas.Store(&deltas{active: newDelta(d.active.written), frozen: d.active})
	e.cache.freezes.Add(1)
}

// freezeFullLocked freezes an active delta that is full, and has it flushed.
func (e *Engine) freezeFullLocked() {
	e.freezeLocked()
	signal(e.flusher.frozen)
}

// flushAll writes everything to Badger that was committed before the call.
func (e *Engine) flushAll() error {
	if err := e.flush(); err != nil {
		return err
	}
	e.mu.Lock()
	// A commit may have frozen the active delta since. Then all is in there.
	if d := e.deltas.Load(); d.frozen == nil && d.active.written > 0 {
		e.freezeLocked()
	}
	e.mu.Unlock()
	return e.flush()
}

// flush writes the frozen delta to Badger, if there is one. No reader sees any
// of that before all is there: then the timestamp moves at which they read Badger,
// and the delta goes.
func (e *Engine) flush() error {
	e.mu.RLock() // so that the cache knows of the freeze
	frozen := e.deltas.Load().frozen
	e.mu.RUnlock()
	if frozen == nil {
		return nil
	}
	if err := e.requireSpace(frozen.bytes); err != nil {
		return err
	}
	e.reserved.flush.Store(frozen.bytes)
	defer e.reserved.flush.Store(0)
	if err := e.writeOut(frozen); err != nil {
		return e.fail(convert("engine.flush", err))
	}
	e.mu.Lock()
	e.visible.Store(e.next - 1)
	e.deltas.Store(&deltas{active: e.deltas.Load().active})
	e.debt.delta.clear()
	e.mu.Unlock()
	e.room.Broadcast()
	if e.opts.InMemory {
		e.moveDiscard(e.visible.Load())
		e.memValues.discard(e.discarded.Load())
	}
	return nil
}

// writeOut writes a delta in the order of its keys: neighbours have most of
// their way through a memtable in common, and find it in the processor's
// caches. A deletion of what Badger does not have is left out, and so is
// most of what is soon deleted again, such as outcomes and changes.
func (e *Engine) writeOut(d *delta) (err error) {
	out := writer{engine: e, tableBytes: e.tableBytes(d)}
	defer out.discard()
	// Short slices between pauses delay nobody, and take most of a flush's time.
	background := new(backgroundWork)
	e.flusher.background = background
	defer func() {
		background.finish()
		e.flusher.background = nil
	}()
	if out.tableBytes > 0 {
		if err := e.flushMemtable(); err != nil {
			return err
		}
	}
	work, deleted := 0, deletions{engine: e, delta: d}
	for s, w := range d.layer().all() {
		needed := true
		e.cache.replace(&w)
		if len(w.value) >= e.opts.large {
			background.begin(e)
		}
		if w.deleted {
			needed, err = deleted.note(s)
			work += deleted.cost(s)
		}
		if needed && err == nil {
			err = out.write(&w)
		}
		if err != nil {
			return err
		}
		if work += len(w.key) + len(w.value) + writeOverhead; work >= writerBytes {
			work = 0
			e.pause()
		}
	}
	if out.table != nil {
		if err := e.reclaimer.save(&out); err != nil { // so that the next checkpoint needs no commit of its own
			return err
		}
	}
	background.begin(e)
	return out.commit()
}

// tableBytes returns the size of the SSTables that a delta becomes, or 0 if it goes to the memtable.
//
// A delta is sorted, so a large one gains nothing from a memtable and its log. Small ones would fill
// level 0 with small SSTables. The exception follows a large delta: it is the rest before a checkpoint,
// and the next large one would write its memtable out anyway.
func (e *Engine) tableBytes(d *delta) int {
	if e.tree == nil {
		return 0
	}
	size, deletions, memtable := 0, 0, int(e.plan.badger.MemTableSize)
	keys := 0
	for s, w := range d.layer().all() {
		if keys++; keys%measuredKeys == 0 {
			e.pause()
		}
		switch {
		case len(w.value) >= e.opts.large:
			size += len(w.key) + pointerSize + tableOverhead
		case !w.deleted:
			size += len(w.key) + len(w.value) + tableOverhead
		case d.first(s).kind() != opInsert:
			deletions += len(w.key) + tableOverhead
		}
	}
	afterLarge := e.flusher.large
	if e.flusher.large = size >= cmp.Or(e.opts.largeDelta, memtable/4); !e.flusher.large && !afterLarge {
		return 0
	}
	size += deletions
	tables := 1 + size/int(e.plan.level0Table)
	return size/tables + 1<<10 // with room for the engine's own keys
}

// flushMemtable makes sure that all earlier commits are in SSTables.
func (e *Engine) flushMemtable() error {
	if e.tree == nil || e.tree.MemtableBytes() == 0 {
		return nil
	}
	return e.replaceMemtable()
}

func (e *Engine) replaceMemtable() error {
	return e.addToLevel0(func() error { return e.tree.FlushMemtable(e.pause) })
}

// addToLevel0 calls add once level 0 has room for an SSTable. An error stops the engine.
func (e *Engine) addToLevel0(add func() error) error {
	err := e.timed(e.awaitLevel0)
	if err == nil {
		err = e.timed(add)
	}
	if err != nil {
		return e.fail(convert("engine.flush", err))
	}
	e.updateLevel0Debt()
	signal(e.compactors.wakeups)
	return nil
}

// pause lets others go first, unless the active delta fills up behind what the
// flusher does.
func (e *Engine) pause() {
	e.mu.RLock()
	urgent := e.deltas.Load().active.bytes > e.plan.delta/2
	e.mu.RUnlock()
	if !urgent {
		e.opts.Pause()
	} else if e.flusher.background != nil {
		e.flusher.background.begin(e)
	}
}
