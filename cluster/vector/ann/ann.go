// Package ann is an approximate nearest neighbor index in a storage engine.
//
// The index is an inverted file of 8-bit codes. Each group of entries has a tree whose leaves list
// vectors, and whose other nodes list the centroids of their children. Lists split and merge as they
// change, so there is no training step. Every commit to the engine leaves a consistent index.
//
// The index only proposes candidates. The caller keeps the original vectors, and computes the scores.
// An error of kind storage.Corrupt means that the index must be destroyed and rebuilt.
//
// docs/design/vector-search.md describes the algorithms.
package ann

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/vector/ann/distance"
	"github.com/roundtabledb/roundtable/storage/engine"
)

const (
	maxDimensions = 4096
	maxFilters    = 255
)

// ErrClosed says that the index was closed.
var ErrClosed = errors.New("vector index: closed")

// Config is the fixed shape of an index.
type Config struct {
	Dimensions int
	Filters    int // labels per entry
	Metric     Metric
}

// Stats describes an index as of its last commit.
type Stats struct {
	Entries     int64
	Size        int64 // the sum of Entry.Size
	StoredBytes int64 // of keys and values in the engine
	Lists       int
	Groups      int
}

// Index is an open index. Update and Maintain need one caller at a time. The other methods are safe
// for concurrent use with them and each other.
type Index struct {
	engine *engine.Engine
	prefix []byte
	config Config
	cache  *Cache

	meta   atomic.Pointer[meta] // as last committed
	closed atomic.Bool
	// lastChanges has the last version that changed any list with the same hash. cache.mu guards it.
	lastChanges [1024]uint64
}

func (x *Index) lastChange(list uint64) *uint64 {
	return &x.lastChanges[list%uint64(len(x.lastChanges))]
}

// Open opens the index that owns all keys with the prefix, or creates it if there are none.
func Open(e *engine.Engine, prefix []byte, c Config, cache *Cache) (*Index, error) {
	if c.Dimensions < 1 || c.Dimensions > maxDimensions || c.Filters < 0 || c.Filters > maxFilters || c.Metric > DotProduct {
		return nil, fmt.Errorf("vector index: invalid configuration %+v", c)
	}
	if len(prefix) == 0 {
		return nil, errNoPrefix
	}
	x := &Index{engine: e, prefix: bytes.Clone(prefix), config: c, cache: cache}
	m, found, err := x.getMeta(e)
	if err != nil {
		return nil, err
	}
	x.meta.Store(&m)
	if found {
		return x, nil
	}
	err = scan(e, prefix, prefixEnd(prefix), 1, func(*engine.Iterator) error {
		return corrupt("its meta record is missing")
	})
	if err == nil {
		err = x.write(func(t *txn) error { t.dirty = true; return nil })
	}
	if err != nil {
		return nil, err
	}
	return x, nil
}

var errNoPrefix = errors.New("vector index: the key prefix is empty")

// Destroy deletes an index that is not open, and works at most half of the time. If it is
// interrupted, Open reports the remainder as corrupt, and another call deletes it.
func Destroy(ctx context.Context, e *engine.Engine, prefix []byte) error {
	const keysPerCommit = 1024
	if len(prefix) == 0 {
		return errNoPrefix
	}
	var batch engine.Batch
	var last []byte
	for lo := prefix; ctx.Err() == nil; lo = append(bytes.Clone(last), 0) {
		start := time.Now()
		batch.Reset()
		err := scan(e, lo, prefixEnd(prefix), keysPerCommit, func(it *engine.Iterator) error {
			last = append(last[:0], it.Key()...)
			batch.Delete(last)
			return nil
		})
		if err != nil || batch.Len() == 0 {
			return err
		}
		if err := e.Commit(&batch); err != nil || batch.Len() < keysPerCommit {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Since(start)):
		}
	}
	return ctx.Err()
}

// scan visits up to limit keys in [lo, hi).
func scan(e *engine.Engine, lo, hi []byte, limit int, visit func(*engine.Iterator) error) error {
	view := e.View()
	defer view.Close()
	it := view.Iterate(lo, hi, false)
	defer it.Close()
	for n := 0; n < limit && it.Next(); n++ {
		if err := visit(it); err != nil {
			return err
		}
	}
	return it.Err()
}

// prefixEnd returns the first key after all that have the prefix, or nil.
func prefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			return append(bytes.Clone(prefix[:i]), prefix[i]+1)
		}
	}
	return nil
}

// Stamps lists up to limit entries with keys in [lo, hi), in key order. A nil hi means no end.
func (x *Index) Stamps(lo, hi []byte, limit int) (keys [][]byte, stamps []uint64, sizes []int, err error) {
	if x.closed.Load() {
		return nil, nil, nil, ErrClosed
	}
	end := x.key(kindLocator + 1)
	if hi != nil {
		end = x.locatorKey(string(hi))
	}
	err = scan(x.engine, x.locatorKey(string(lo)), end, limit, func(it *engine.Iterator) error {
		var at locator
		if err := decodeCurrent(it, at.fields()); err != nil {
			return err
		}
		keys = append(keys, bytes.Clone(it.Key()[len(x.prefix)+1:]))
		stamps, sizes = append(stamps, at.stamp), append(sizes, int(at.size))
		return nil
	})
	if err != nil {
		return nil, nil, nil, err
	}
	return keys, stamps, sizes, nil
}

func decodeCurrent(it *engine.Iterator, fields []*uint64) error {
	value, err := it.Value()
	if err != nil {
		return err
	}
	return decodeFields(it.Key(), value, fields)
}

// Flush makes sure that all updates are in the engine, and so durable with its next checkpoint.
// Update commits before it returns, so this only fails if the index is closed.
func (x *Index) Flush() error {
	if x.closed.Load() {
		return ErrClosed
	}
	return nil
}

// Stats returns the current figures without reading the engine.
func (x *Index) Stats() Stats {
	m := x.meta.Load()
	return Stats{Entries: int64(m.entries), Size: int64(m.size), StoredBytes: x.storedBytes(m), Lists: int(m.lists), Groups: int(m.groups)}
}

// Close releases the index's share of the cache. Searches that have begun can finish.
func (x *Index) Close() error {
	x.closed.Store(true)
	x.cache.purge(x)
	return nil
}

// check validates the vector and labels of an entry or a query.
func (c Config) check(vector []float32, labels []uint64) error {
	if len(vector) != c.Dimensions {
		return fmt.Errorf("vector index: a vector has %d dimensions instead of %d", len(vector), c.Dimensions)
	}
	if len(labels) > c.Filters {
		return fmt.Errorf("vector index: %d labels were given for %d filters", len(labels), c.Filters)
	}
	if _, square, _ := distance.Products(vector, vector); math.IsNaN(square) || math.IsInf(square, 0) {
		return errors.New("vector index: a vector has an element that is not finite")
	}
	return nil
}
