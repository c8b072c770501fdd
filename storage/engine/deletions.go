package engine

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
)

// While reads are slow, a flush looks up deletionChunk deleted keys at once, on deletionReaders goroutines.
// Each write that moves an index entry deletes a key, so single lookups would limit the rate of such writes.
const (
	deletionChunk   = 256
	deletionReaders = 16
)

// deletions looks up the keys that a frozen delta deletes.
type deletions struct {
	engine *Engine
	delta  *delta
	// ahead has the results for the next deletions, in key order.
	ahead []deletion
}

// deletion is what Badger has of a deleted key.
type deletion struct {
	key    string
	stored int
	err    error
}

func (d *deletion) lookUp(e *Engine) {
	stored, _, err := e.lookUp(e.visible.Load(), []byte(d.key))
	d.stored, d.err = len(stored), err
}

// note counts the space that a deletion will free, and reports whether Badger has the key. It must be
// called for each deletion of the delta in turn.
func (ds *deletions) note(s *slot) (exists bool, err error) {
	if len(ds.ahead) == 0 && ds.engine.SlowReads() {
		ds.readAhead(s)
	}
	d := deletion{key: s.key}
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

func (ds *deletions) readAhead(from *slot) {
	asBTree(ds.delta.order).Ascend(from, func(s *slot) bool {
		if s.newest.Load().deleted {
			ds.ahead = append(ds.ahead, deletion{key: s.key})
		}
		return len(ds.ahead) < deletionChunk
	})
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
