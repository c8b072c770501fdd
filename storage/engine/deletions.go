package engine

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
)

// While reads are slow, a flush looks up deletionChunk deleted keys at once, on deletionReaders goroutines.
// Single lookups would limit the rate of deletions.
const (
	deletionChunk   = 256
	deletionReaders = 16
)

// deletions finds out whether Badger has the keys that a frozen delta deletes. The first write of a key in the
// delta says so if it is a Batch.Insert or Batch.Remove. Other keys are looked up.
type deletions struct {
	engine *Engine
	delta  *delta
	// ahead has the results of the next lookups, in key order.
	ahead []deletion
}

// deletion is what Badger has of a deleted key.
type deletion struct {
	key    []byte
	stored int
	err    error
}

func (d *deletion) lookUp(e *Engine) {
	stored, _, err := e.lookUp(e.visible.Load(), d.key)
	d.stored, d.err = len(stored), err
}

// note counts the space that a deletion will free, and reports whether Badger has the key. It must be
// called for each deletion of the delta in turn.
func (ds *deletions) note(s slot) (exists bool, err error) {
	switch first := ds.delta.first(s); first.kind() {
	case opInsert:
		return false, nil
	case opRemove:
		stored := first.size()
		if stored >= ds.engine.opts.large {
			stored = pointerSize
		}
		ds.engine.reclaimer.deleted += int64(len(s.key()) + stored)
		return true, nil
	default:
		return ds.lookUp(s)
	}
}

// cost is the work of note, as bytes that a flush writes in that time.
func (ds *deletions) cost(s slot) int {
	if ds.needsLookup(s) {
		return lookupCost
	}
	return 0
}

func (ds *deletions) needsLookup(s slot) bool {
	kind := ds.delta.first(s).kind()
	return kind != opInsert && kind != opRemove
}

func (ds *deletions) lookUp(s slot) (exists bool, err error) {
	if len(ds.ahead) == 0 && ds.engine.SlowReads() {
		ds.readAhead(s)
	}
	d := deletion{key: s.key()}
	if len(ds.ahead) > 0 {
		d, ds.ahead = ds.ahead[0], ds.ahead[1:]
	} else {
		d.lookUp(ds.engine)
	}
	if errors.Is(d.err, badger.ErrKeyNotFound) {
		return false, nil
	}
	if errors.Is(d.err, ErrDamagePending) {
		return true, nil
	}
	ds.engine.reclaimer.deleted += int64(len(d.key) + d.stored)
	return true, d.err
}

func (ds *deletions) readAhead(from slot) {
	for s, w := range ds.delta.layer().from(from) {
		if w.deleted && ds.needsLookup(s) {
			if ds.ahead = append(ds.ahead, deletion{key: s.key()}); len(ds.ahead) == deletionChunk {
				break
			}
		}
	}
	var readers sync.WaitGroup
	var taken atomic.Int64
	for range min(deletionReaders, len(ds.ahead)) {
		readers.Go(func() {
			for i := int(taken.Add(1)) - 1; i < len(ds.ahead); i = int(taken.Add(1)) - 1 {
				ds.ahead[i].lookUp(ds.engine)
			}
		})
	}
	readers.Wait()
}
