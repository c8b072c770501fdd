package lsm

import (
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/table"
)

// obsoleteIndexes has the discarded SSTables whose indexes may still be cached, with their reference counts.
type obsoleteIndexes struct {
	mu         sync.Mutex
	references map[uint64]*atomic.Int32
}

// evictIndexes removes the decrypted indexes of discarded SSTables from Badger's cache, which would otherwise
// fill up with them. An SSTable that still has a reader is left for a later call, because the reader would
// load its index again.
func (t *Tree) evictIndexes(discarded []*table.Table) {
	for _, id := range t.obsolete.add(discarded) {
		t.indexes.Del(id)
	}
}

// add records discarded SSTables. It returns and forgets all those that nobody reads any more.
func (o *obsoleteIndexes) add(discarded []*table.Table) (unused []uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.references == nil {
		o.references = map[uint64]*atomic.Int32{}
	}
	for _, s := range discarded {
		if encrypted := s.KeyID() != 0; encrypted {
			o.references[s.ID()] = field[atomic.Int32](s, "ref")
		}
	}
	for id, references := range o.references {
		if references.Load() == 0 {
			unused = append(unused, id)
			delete(o.references, id)
		}
	}
	return unused
}
