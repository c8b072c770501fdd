package engine

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
	"github.com/roundtabledb/roundtable/storage/engine/valuelog"
)

// locateValues returns the live values of a file of the value log, and which of them are lost.
func (e *Engine) locateValues(number uint64, progress lsm.Progress) (live []liveValue, loss lsm.Loss, err error) {
	var length uint64
	var exists, useless bool
	err = e.onFlusher(func() error {
		length, exists = e.values.LengthOf(number)
		_, useless = e.collector.useless[number]
		return nil
	})
	if err != nil || useless {
		return nil, loss, err
	}
	path := valuelog.PathOf(e.opts.Dir, number)
	if exists {
		loss.Err = verifyValueFile(path, int64(length), progress)
		if loss.Err != nil && storage.AsDamage(loss.Err) == nil {
			return nil, lsm.Loss{}, loss.Err
		}
		if loss.Err == nil && errors.Is(e.damaged.errorOf(path), syscall.EIO) {
			return nil, loss, nil
		}
	}
	// The records name their keys. Only if they are unreadable or missing must all pointers be searched.
	if loss.Err != nil {
		live, err = e.liveValues(number, length, func() error { return context.Cause(e.compactors.ctx) })
	}
	if loss.Err == nil || err != nil {
		live = nil
		err = e.visitPointers([]byte{0}, nil, progress, func(key []byte, p valuelog.Pointer) error {
			if p.File == number {
				live = append(live, liveValue{string(key), p})
			}
			return nil
		})
	}
	slices.SortFunc(live, func(a, b liveValue) int { return cmp.Compare(a.key, b.key) })
	for _, v := range live {
		if err == nil {
			_, _, err = e.readLive(v, &loss)
		}
	}
	return live, loss, err
}

// isReplaced reports whether a file of the value log stays only for open views, or has just been removed.
func (e *Engine) isReplaced(path string) bool {
	var replaced bool
	err := e.onFlusher(func() error {
		_, exists := e.values.LengthOf(valueFileOf(path))
		_, useless := e.collector.useless[valueFileOf(path)]
		_, err := os.Stat(path)
		replaced = useless || !exists && errors.Is(err, os.ErrNotExist)
		return nil
	})
	return err == nil && replaced
}

// readLive returns the write that moves a value to the end of the log, or that deletes it if it is lost.
// It reports false if the key no longer has that value.
func (e *Engine) readLive(v liveValue, loss *lsm.Loss) (w write, current bool, err error) {
	key := []byte(v.key)
	value, readErr := e.follow(key, encodePointer(v.at))
	// The check comes second, because a sweep may remove the file.
	if current, err = e.pointsTo(key, v.at); err != nil || !current {
		return w, false, err
	}
	if storage.AsDamage(readErr) != nil {
		loss.Add(lsm.KeyRange{First: key, Last: key}, readErr)
		return write{key: v.key, deleted: true}, true, nil
	}
	return write{key: v.key, value: value}, true, readErr
}

// discardValues moves the readable values out of a file, and deletes the keys of the others.
func (e *Engine) discardValues(number uint64, d Damage, progress lsm.Progress) error {
	err := e.onFlusher(func() error {
		if err := e.values.EndFile(number); err != nil {
			return err
		}
		return e.forceCheckpoint()
	})
	if err != nil {
		return err
	}
	live, loss, err := e.locateValues(number, progress)
	if err != nil || loss.Err == nil {
		return err
	}
	return e.onFlusher(func() error {
		if err := e.moveValues(number, live, d.accepts); err != nil {
			return err
		}
		return e.forceCheckpoint()
	})
}

// staleSearchLimit bounds the search for stale pointers, because a lost range may span the whole store.
const staleSearchLimit = 10 * time.Second

// deleteStalePointers follows the loss of versions in some ranges. That exposes older versions, which may
// point to collected files. It deletes their keys, or those files would be reported as missing.
func (e *Engine) deleteStalePointers(ctx context.Context, ranges []KeyRange) error {
	kept, newest := make(map[uint64]bool), uint64(0)
	err := e.onFlusher(func() error {
		e.collector.forget()
		for number := range e.collector.files {
			kept[number] = true
		}
		newest = e.collector.newest
		return nil
	})
	if err != nil || uint64(len(kept)) == newest { // no file was ever collected
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, staleSearchLimit)
	defer cancel()
	var stale []liveValue
	note := func(key []byte, p valuelog.Pointer) error {
		if p.File <= newest && !kept[p.File] {
			stale = append(stale, liveValue{string(key), p})
		}
		return nil
	}
	deleted := false
	deleteNoted := func(bytes int64) (err error) {
		if len(stale) > 0 {
			err = e.onFlusher(func() error { return e.deleteValues(stale) })
			stale, deleted = nil, true
		}
		return cmp.Or(err, e.until(ctx)(bytes))
	}
	for _, r := range ranges {
		if err == nil && r.First[0] != reserved {
			err = e.visitPointers(r.First, slices.Concat(r.Last, []byte{0}), deleteNoted, note)
		}
	}
	if deleted {
		err = cmp.Or(e.onFlusher(e.checkpoint), err)
	}
	return err
}

// deleteValues deletes the keys that still have the given values in Badger. A newer write in a delta is
// flushed later, and so survives.
func (e *Engine) deleteValues(values []liveValue) error {
	var b Batch
	for _, v := range values {
		if current, err := e.pointsTo([]byte(v.key), v.at); err != nil {
			return err
		} else if current {
			b.Delete([]byte(v.key))
		}
	}
	return e.writeBulk(&b)
}
