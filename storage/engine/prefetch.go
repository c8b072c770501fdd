package engine

import (
	linked "container/list"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// maxPrefetchers is how many prefetches of a store are in flight at most.
const maxPrefetchers = 64

// SlowReads reports whether recent reads have waited for the disk. Only then is a prefetch worth its cost.
func (e *Engine) SlowReads() bool { return e.reads.Slow() }

// MayBlock reports whether a Get of the key is likely to wait for the disk.
func (e *Engine) MayBlock(key []byte) bool { return e.SlowReads() && !e.inMemory(key) }

func (e *Engine) inMemory(key []byte) bool {
	if value, _, err := e.findInDeltas(key); value != nil || err != nil {
		return true
	}
	_, cached := e.cache.find(key)
	return cached
}

// Prefetch starts to read a key in the background for the next Get or Find, unless it is in memory.
// It is a hint: it does not block, may be dropped, and never changes what a read returns.
func (e *Engine) Prefetch(key []byte) {
	if !e.inMemory(key) {
		e.prefetch(e.visible.Load(), key)
	}
}

// Prefetch is Engine.Prefetch for the view's Get.
func (v *View) Prefetch(key []byte) {
	if _, found := v.findInLayers(key); !found && !v.closed {
		v.engine.prefetch(v.ts, key)
	}
}

// InjectReadDelay is a fault for tests: each lookup in Badger takes so long, as on a slow disk.
func (e *Engine) InjectReadDelay(d time.Duration) { e.readDelay.Store(int64(d)) }

func (e *Engine) delayRead() {
	if d := time.Duration(e.readDelay.Load()); d > 0 {
		time.Sleep(d)
		e.reads.Record(d)
	}
}

// prefetches holds reads of Badger that have been started ahead of their reader. What Badger has for a
// prefetchID never changes, so commits need not invalidate them: readers search the deltas first, and
// ask for a later timestamp after a flush.
type prefetches struct {
	// count is the length of byID, for readers to skip the lock.
	count atomic.Int64

	mu sync.Mutex
	// limit bounds bytes, which counts all keys and values here.
	limit, bytes int64
	byID         map[prefetchID]*prefetch
	// Both lists have the oldest first. Finished prefetches that nobody takes are evicted.
	queued, finished linked.List
	workers          int
}

type prefetchID struct {
	key string
	ts  uint64
	// discards tells the states before and after a repair apart.
	discards *discard
	// ingestions does the same for Load, which adds keys below all timestamps.
	ingestions uint64
}

func (e *Engine) prefetchID(ts uint64, key []byte) prefetchID {
	return prefetchID{string(key), ts, e.discards.Load(), e.ingestions.Load()}
}

type prefetch struct {
	id    prefetchID
	bytes int64
	// element is in queued or finished, and nil while the read runs.
	element *linked.Element
	// done is nil while the prefetch is queued. Once it is closed, ok says that value is the result.
	done  chan struct{}
	value []byte // nil if there is no such key
	ok    bool
}

// prefetchOverhead is about the memory of a prefetch without its key and value.
const prefetchOverhead = 320

func (p *prefetches) init(budget int64) {
	p.limit, p.byID = clamp(budget/32, 1<<20, 32<<20), make(map[prefetchID]*prefetch)
}

func (e *Engine) prefetch(ts uint64, key []byte) {
	if len(key) == 0 || len(key) > MaxKeySize || e.acquire() != nil {
		return
	}
	if !e.prefetches.add(e.prefetchID(ts, key)) {
		e.release()
		return
	}
	go func() {
		defer e.release() // Close waits for it
		for f := e.prefetches.next(); f != nil; f = e.prefetches.next() {
			if !e.closing.Load() {
				f.value, f.ok = e.fetch(f)
			}
			e.prefetches.finish(f)
		}
	}()
}

// fetch reads a key. It fails if the result is uncertain, and then the reader reads for itself.
func (e *Engine) fetch(f *prefetch) (value []byte, ok bool) {
	key := []byte(f.id.key)
	stored, isPointer, err := e.lookUp(f.id.ts, key)
	size := int64(len(stored))
	if isPointer && !e.opts.InMemory {
		p, _ := decodePointer(stored) // resolve reports the error
		size = p.PlainSize()
	}
	if err == nil && e.prefetches.grow(f, size) {
		value, err = e.resolve(key, stored, isPointer)
		ok = err == nil
	} else {
		ok = errors.Is(err, badger.ErrKeyNotFound)
	}
	return value, ok && e.discarded.Load() <= f.id.ts && f.id.discards.check(key, nil) == nil
}

// add queues a prefetch, and reports whether the caller must start a worker.
func (p *prefetches) add(id prefetchID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byID[id] != nil {
		return false
	}
	f := &prefetch{id: id}
	if !p.growLocked(f, int64(len(id.key))+prefetchOverhead) {
		return false
	}
	p.byID[id], f.element = f, p.queued.PushBack(f)
	p.count.Add(1)
	if p.workers == maxPrefetchers {
		return false
	}
	p.workers++
	return true
}

// next returns the prefetch that a worker is to run, or nil if the worker must end.
func (p *prefetches) next() *prefetch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.queued.Len() == 0 {
		p.workers--
		return nil
	}
	f := p.queued.Remove(p.queued.Front()).(*prefetch)
	f.element, f.done = nil, make(chan struct{})
	return f
}

// grow reserves memory for a running prefetch.
func (p *prefetches) grow(f *prefetch, bytes int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.growLocked(f, bytes)
}

func (p *prefetches) growLocked(f *prefetch, bytes int64) bool {
	for p.bytes+bytes > p.limit {
		if p.finished.Len() == 0 {
			return false
		}
		p.removeLocked(p.finished.Front().Value.(*prefetch))
	}
	p.bytes += bytes
	f.bytes += bytes
	return true
}

func (p *prefetches) finish(f *prefetch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f.ok && p.byID[f.id] == f {
		f.element = p.finished.PushBack(f)
	} else {
		p.removeLocked(f)
	}
	close(f.done)
}

// removeLocked forgets a prefetch, and releases its memory.
func (p *prefetches) removeLocked(f *prefetch) {
	p.unlistLocked(f)
	p.bytes -= f.bytes
	switch {
	case f.element == nil:
	case f.done == nil:
		p.queued.Remove(f.element)
	default:
		p.finished.Remove(f.element)
	}
}

func (p *prefetches) unlistLocked(f *prefetch) {
	if p.byID[f.id] == f {
		delete(p.byID, f.id)
		p.count.Add(-1)
	}
}

// take returns the result of a prefetch, which is then the caller's. It waits for one that runs, and
// cancels one that is queued, so that no reader waits behind the prefetches of others.
func (p *prefetches) take(id prefetchID) (value []byte, ok bool) {
	p.mu.Lock()
	f := p.byID[id]
	switch {
	case f == nil:
	case f.element == nil:
		p.unlistLocked(f) // finish releases the memory
	default:
		p.removeLocked(f)
	}
	p.mu.Unlock()
	if f == nil || f.done == nil {
		return nil, false
	}
	<-f.done
	return f.value, f.ok
}
