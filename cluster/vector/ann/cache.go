package ann

import (
	lru "container/list"
	"sync"
)

// cacheEntryBytes is the cost of an entry in the map and the LRU list.
const cacheEntryBytes = 160

// Cache holds the recently used lists of any number of indexes. Their uncommitted changes count
// against its size, too.
//
// A cached list is always the newest state, and has the index's version since which it is
// unchanged. A search of an older version reads that list from its own view of the engine instead.
type Cache struct {
	capacity int64

	mu      sync.Mutex
	used    int64
	entries map[cacheKey]*lru.Element
	order   lru.List // of *cacheEntry, the most recently used first
}

type cacheKey struct {
	index *Index
	list  uint64
}

type cacheEntry struct {
	key     cacheKey
	list    *list
	version uint64
}

// NewCache returns a cache of the given size. Indexes work with any size, but slowly if their
// centroids do not fit.
func NewCache(bytes int64) *Cache {
	return &Cache{capacity: bytes, entries: map[cacheKey]*lru.Element{}}
}

// Bytes is the memory in use.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used
}

// Full reports whether the cache is at or near its capacity.
func (c *Cache) Full() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fullLocked()
}

func (c *Cache) fullLocked() bool { return c.used >= c.capacity-c.capacity/10 }

// get returns a list as it was at a version, or nil.
func (c *Cache) get(x *Index, id, version uint64) *list {
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.entries[cacheKey{x, id}]
	if element == nil {
		return nil
	}
	entry := element.Value.(*cacheEntry)
	if entry.version > version {
		return nil
	}
	// The order matters only for eviction, and keeping it costs a search several misses of the CPU's cache.
	if c.fullLocked() {
		c.order.MoveToFront(element)
	}
	return entry.list
}

// offer caches a list that was read at a version, unless it may have changed since.
func (c *Cache) offer(x *Index, id, version uint64, l *list) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if changed := *x.lastChange(id); changed <= version {
		c.set(cacheKey{x, id}, changed, l)
	}
}

// publish records the edits of a version that is about to be committed.
func (c *Cache) publish(x *Index, version uint64, edits []*edit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range edits {
		if e.rowsChanged {
			*x.lastChange(e.id) = version
			c.set(cacheKey{x, e.id}, version, e.list)
		}
	}
}

// reserve accounts for memory outside the cache. A negative amount releases it.
func (c *Cache) reserve(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used += bytes
	c.evict()
}

// purge drops all lists of an index.
func (c *Cache) purge(x *Index) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, element := range c.entries {
		if key.index == x {
			c.drop(element)
		}
	}
}

// set replaces an entry, or drops it if l is nil. l must not be shared yet.
func (c *Cache) set(key cacheKey, version uint64, l *list) {
	if element := c.entries[key]; element != nil {
		c.drop(element)
	}
	if l == nil || key.index.closed.Load() {
		return
	}
	if l.sketch = nil; sketchBytes(l) > 0 {
		l.sketch = new(lazySketch)
	}
	c.entries[key] = c.order.PushFront(&cacheEntry{key, l, version})
	c.used += l.bytes() + cacheEntryBytes
	c.evict()
}

func (c *Cache) evict() {
	for c.used > c.capacity && c.order.Len() > 0 {
		c.drop(c.order.Back())
	}
}

func (c *Cache) drop(element *lru.Element) {
	entry := c.order.Remove(element).(*cacheEntry)
	delete(c.entries, entry.key)
	c.used -= entry.list.bytes() + cacheEntryBytes
}
