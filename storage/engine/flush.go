package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"runtime/pprof"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// lookForRoom is how long a flush that finds no room on the disk waits for it.
const lookForRoom = time.Second

// flusher is the one goroutine that writes to Badger, between Open and Close.
// It writes frozen deltas and makes checkpoints.
type flusher struct {
	frozen      chan struct{}   // one token when a delta was frozen for its size
	checkpoints chan chan error // who waits for one
	bulk        chan bulkCommit
	stop, done  chan struct{}
	err         error // of the last checkpoint, when done
}

func (e *Engine) startFlusher() {
	e.flusher = flusher{
		frozen:      make(chan struct{}, 1),
		checkpoints: make(chan chan error),
		bulk:        make(chan bulkCommit),
		stop:        make(chan struct{}),
		done:        make(chan struct{}),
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
		if err := e.flush(); errors.Is(err, ErrDiskFull) {
			e.failIfStopping(err)
			again.Reset(lookForRoom)
		}
	}
	for {
		select {
		case <-e.flusher.frozen:
			flush()
		case c := <-e.flusher.bulk:
			c.reply <- e.writeBulk(c.batch)
		case <-again.C:
			flush()
		case reply := <-e.flusher.checkpoints:
			err := e.checkpoint()
			if errors.Is(err, ErrDiskFull) {
				again.Reset(lookForRoom) // it may have frozen a delta
			}
			reply <- err
		case <-e.flusher.stop:
			if e.failed.Load() != nil {
				return nil
			}
			return e.checkpoint()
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
	if e.mu.frozen != nil {
		panic("engine: a delta that was not flushed would be lost")
	}
	e.mu.frozen, e.mu.active = e.mu.active, newDelta()
	e.cache.freezes.Add(1)
}

// freezeFullLocked freezes an active delta that is full, and has it flushed.
func (e *Engine) freezeFullLocked() {
	e.freezeLocked()
	select {
	case e.flusher.frozen <- struct{}{}:
	default: // a token is there, or a checkpoint is about to flush
	}
}

// flushAll writes everything to Badger that was committed before the call.
func (e *Engine) flushAll() error {
	if err := e.flush(); err != nil {
		return err
	}
	e.mu.Lock()
	// A commit may have frozen the active delta since. Then all is in there.
	if e.mu.frozen == nil && len(e.mu.active.byKey) > 0 {
		e.freezeLocked()
	}
	e.mu.Unlock()
	return e.flush()
}

// flush writes the frozen delta to Badger, if there is one. No reader sees any
// of that before all is there: then, in one step, the timestamp moves at which
// they read Badger, and the delta goes.
func (e *Engine) flush() error {
	e.mu.RLock()
	frozen := e.mu.frozen
	e.mu.RUnlock()
	if frozen == nil {
		return nil
	}
	if err := e.roomFor(frozen.bytes); err != nil {
		return err
	}
	e.reserved.flush.Store(frozen.bytes)
	defer e.reserved.flush.Store(0)
	defer e.opts.Background()()
	if err := e.writeOut(frozen); err != nil {
		return e.fail(convert("engine.flush", err))
	}
	e.mu.Lock()
	e.visible.Store(e.next - 1)
	e.mu.frozen = nil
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
	now := e.db.NewTransactionAt(e.visible.Load(), false)
	defer now.Discard()
	out := writer{engine: e}
	defer out.discard()
	d.order.Scan(func(s *slot) bool {
		w := s.newest.Load()
		e.cache.replace(w)
		if w.deleted {
			var item *badger.Item
			item, err = e.lookUp(now, []byte(w.key))
			if errors.Is(err, badger.ErrKeyNotFound) {
				err = nil
				return true
			}
			if err == nil {
				e.reclaimer.deleted += item.EstimatedSize()
				err = e.deleted(item)
			}
		}
		if err == nil {
			err = out.write(w)
		}
		if out.txn == nil {
			e.pause()
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	return out.commit()
}

// pause lets others go first, unless the active delta fills up behind what the
// flusher does.
func (e *Engine) pause() {
	e.mu.RLock()
	urgent := e.mu.active.bytes > e.plan.delta/2
	e.mu.RUnlock()
	if !urgent {
		e.opts.Pause()
	}
}

// writerBytes is when a writer commits. It is far below what Badger's smallest
// transaction holds. Within one Badger forgets the order of keys, and a commit
// is when others get the processor.
const writerBytes = 64 << 10

// writer writes to Badger, in transactions of some size, each at the next
// timestamp. It belongs to the flusher's goroutine, or to Open.
type writer struct {
	engine *Engine
	txn    *badger.Txn
	bytes  int
}

func (o *writer) begin() {
	if o.txn == nil {
		o.txn = o.engine.db.NewTransactionAt(math.MaxUint64, true)
	}
}

func (o *writer) write(w *write) error {
	o.begin()
	if err := o.set(w); err != nil {
		return err
	}
	if o.bytes += len(w.key) + len(w.value) + writeOverhead; o.bytes >= writerBytes {
		return o.commit()
	}
	return nil
}

func (o *writer) set(w *write) error {
	o.engine.memValues.retire(w.key, o.engine.next)
	switch {
	case w.deleted:
		return o.txn.Delete([]byte(w.key))
	case len(w.value) < o.engine.opts.large:
		return o.txn.Set([]byte(w.key), w.value)
	}
	pointer, err := o.engine.appendValue(w.key, w.value)
	if err != nil {
		return err
	}
	return o.txn.SetEntry(badger.NewEntry([]byte(w.key), pointer).WithMeta(pointerMeta))
}

// commit commits what was written, with the time of that under witnessKey.
func (o *writer) commit() error {
	if o.txn == nil {
		return nil
	}
	if err := o.txn.Set([]byte(witnessKey), binary.BigEndian.AppendUint64(nil, o.engine.next)); err != nil {
		return err
	}
	o.engine.reclaimer.written += int64(o.bytes)
	err := o.engine.timed(func() error { return o.txn.CommitAt(o.engine.next, nil) })
	o.engine.next++
	o.discard()
	return err
}

func (o *writer) discard() {
	if o.txn != nil {
		o.txn.Discard()
	}
	o.txn, o.bytes = nil, 0
}
