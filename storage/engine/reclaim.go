package engine

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// reclaimer has Badger give back the room of what was deleted, where the disk is tight.
// By itself Badger merges a deletion with what it hides only when enough is written
// after it, and then nothing may grow. Its fields but the last two belong to the
// flusher's goroutine.
type reclaimer struct {
	// deleted is how many bytes were deleted from Badger since they were last given
	// back, and before how many it were at the last look.
	deleted, before int64
	running         atomic.Bool
	done            sync.WaitGroup
}

// leastReclaim is how much must have been deleted: to give room back, upper levels are
// written anew.
const leastReclaim = 1 << 20

// fillerKeys are written, and written over, to fill a memtable: Badger writes none
// out before. They are below witnessKey.
var fillerKeys = [...]string{"\xffa0", "\xffa1", "\xffa2", "\xffa3", "\xffa4", "\xffa5", "\xffa6", "\xffa7"}

// wants reports whether there is something to give back, or about to be.
func (r *reclaimer) wants() bool { return r.deleted >= leastReclaim || r.running.Load() }

// reclaim begins to give room back, if the disk is tight and clients pause with their
// deletions, or have made many.
func (e *Engine) reclaim(tight bool) error {
	r := &e.reclaimer
	pause := r.deleted == r.before
	r.before = r.deleted
	memtable := e.plan.badger.MemTableSize
	if !tight || r.deleted < leastReclaim || r.running.Load() || !pause && r.deleted < memtable || e.roomFor(memtable) != nil {
		return nil
	}
	first := e.next
	out := writer{engine: e}
	defer out.discard()
	if err := e.widen(&out); err != nil {
		return err
	}
	filler := make([]byte, 8<<10)
	for written := int64(0); written <= memtable; written += int64(len(fillerKeys) * len(filler)) {
		for _, key := range fillerKeys {
			if err := out.write(&write{key: key, value: filler}); err != nil {
				return err
			}
		}
		if err := out.commit(); err != nil {
			return err
		}
	}
	e.visible.Store(e.next - 1)
	if e.anchor == anchored { // or Badger may not discard anything yet, and it takes another round
		r.deleted, r.before = 0, 0
	}
	r.running.Store(true)
	r.done.Go(func() {
		defer r.running.Store(false)
		if e.awaitTable(first) {
			if err := e.db.Flatten(1); err != nil {
				e.opts.Logger.Warn("failed to reclaim disk space, will retry", "error", err)
			}
		}
	})
	return nil
}

// widen makes what is merged next reach over all that there is, where that is in one
// level and there is room to write it anew. A deletion may have got there before Badger
// was told that it may discard what it hides, and nothing else would bring the two
// together again. On a large disk there are levels between, and what is to be merged at
// a time must stay small.
func (e *Engine) widen(out *writer) error {
	var smallest []byte
	var size uint64
	level := 0
	for _, t := range e.db.Tables() {
		if t.Level > 0 && level > 0 && t.Level != level {
			return nil
		}
		level = max(level, t.Level)
		size += uint64(t.OnDiskSize)
		if key := t.Left[:len(t.Left)-8]; smallest == nil || bytes.Compare(key, smallest) < 0 {
			smallest = key
		}
	}
	if level == 0 || e.roomFor(int64(size)) != nil {
		return nil
	}
	value, err := e.read(smallest)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	return out.write(&write{key: string(smallest), value: value, deleted: err != nil})
}

// awaitTable waits until the memtable is written out that was the active one at a
// timestamp. It returns false if that is not to be waited for.
func (e *Engine) awaitTable(ts uint64) bool {
	for e.failed.Load() == nil && !e.closing.Load() {
		for _, t := range e.db.Tables() {
			if t.MaxVersion >= ts {
				return true
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	return false
}
