package engine

import (
	"encoding/binary"
	"hash/maphash"
	"sync"
	"sync/atomic"
)

// cache holds values of Badger that were read of late. Badger finds a key by
// some fifty reads of memory that are in no cache of the processor: 7 µs where
// a map takes a fraction of one. A put reads the item that it replaces, and did so
// on every peer, so this was the largest single cost of a put.
//
// Only what is looked for comes in, so nothing that is written and never read
// takes room. That a key is not there comes in, too.
//
// It knows nothing of commits. Readers look into the deltas first, so what is
// here may be older than what a delta has of the same key; for all other keys
// it is what Badger has. A flush gives keys that are here what it writes, before
// the delta goes, and a value that was read before the delta was frozen does not
// come in after that: it could be older than what the flush has passed over.
//
// Entries are appended to chunks of bytes, which the garbage collector does not scan, and are evicted by
// the chunk. Values are shared, so the bytes of an entry never change and a chunk is never reused.
type cache struct {
	seed   maphash.Seed
	shards [16]shard
	// freezes counts how often a delta was frozen.
	freezes atomic.Uint64
}

type shard struct {
	mu    sync.RWMutex
	limit int64
	// capacity is the memory of the chunks, and live the size of their current entries.
	capacity, live int64
	misses         uint // while the shard was full
	// byHash has the number of each entry's chunk, and its offset. Only one key of a hash is cached.
	byHash map[uint64]uint64
	chunks map[uint64]*cacheChunk
	// last is the number of the chunk that new entries go to. It may have been evicted.
	last uint64
}

type cacheChunk struct {
	entries []byte
	live    int
}

const (
	// maxCached is the longest value that is kept.
	maxCached = 16 << 10
	// A full cache admits one miss in admitEvery. Hot keys still get in, and the keys of a large
	// table that are read once cause fewer evictions.
	admitEvery = 8
	// A shard has at least leastChunks, unless entries are larger than those.
	leastChunks, offsetBits = 16, 16
	// An eviction chooses among so many random chunks.
	evictionSample = 8
)

// cacheEntry is: key length u16 | value length u16, or absent | key | value.
type cacheEntry []byte

const entryHeader, absent = 4, 1<<16 - 1

func parseEntry(b []byte) cacheEntry {
	size := entryHeader + int(binary.LittleEndian.Uint16(b))
	if n := int(binary.LittleEndian.Uint16(b[2:])); n != absent {
		size += n
	}
	return b[:size:size]
}

func (e cacheEntry) key() []byte { return e[entryHeader:][:binary.LittleEndian.Uint16(e)] }

// value is nil for a key that does not exist.
func (e cacheEntry) value() []byte {
	if binary.LittleEndian.Uint16(e[2:]) == absent {
		return nil
	}
	return e[entryHeader+len(e.key()):]
}

func (c *cache) init(limit int64) {
	c.seed = maphash.MakeSeed()
	c.clear()
	c.resize(limit)
}

// clear drops all values, and keeps out those that are being read.
func (c *cache) clear() {
	c.freezes.Add(1)
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.byHash, s.chunks, s.capacity, s.live = map[uint64]uint64{}, map[uint64]*cacheChunk{}, 0, 0
		s.mu.Unlock()
	}
}

// resize sets the limit and evicts what exceeds it.
func (c *cache) resize(limit int64) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		for s.limit = limit / int64(len(c.shards)); s.bytesLocked() > s.limit && len(s.chunks) > 0; {
			s.evictLocked(c.seed)
		}
		s.mu.Unlock()
	}
}

func (c *cache) shard(key string) (*shard, uint64) {
	hash := maphash.String(c.seed, key)
	return &c.shards[hash%uint64(len(c.shards))], hash
}

func (c *cache) find(key []byte) (value []byte, ok bool) {
	s, hash := c.shard(asString(key))
	s.mu.RLock()
	defer s.mu.RUnlock()
	if _, e := s.entryLocked(hash); e != nil && string(e.key()) == string(key) {
		return e.value(), true
	}
	return nil, false
}

// fill takes in a value that was read by one who looked into the deltas at some
// number of freezes, unless there was another since.
func (c *cache) fill(key, value []byte, freezes uint64) {
	if len(value) > maxCached {
		return
	}
	s, hash := c.shard(asString(key))
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.byHash[hash]; ok || c.freezes.Load() != freezes {
		return
	}
	// Replaced entries and the ends of chunks take some of the space even in a full shard.
	if live := s.live + int64(len(s.byHash))*hashEntryBytes; live > s.limit*2/3 && s.bytesLocked()+int64(s.chunkSize()) > s.limit {
		if s.misses++; s.misses%admitEvery != 0 {
			return
		}
	}
	s.addLocked(c.seed, hash, asString(key), value)
}

// replace gives the key of a write its new value, if it is here.
func (c *cache) replace(w *write) {
	s, hash := c.shard(w.key)
	s.mu.Lock()
	defer s.mu.Unlock()
	chunk, e := s.entryLocked(hash)
	if e == nil || string(e.key()) != w.key || w.deleted && e.value() == nil {
		return
	}
	s.removeLocked(hash, chunk, e)
	switch {
	case w.deleted:
		s.addLocked(c.seed, hash, w.key, nil)
	case len(w.value) == 0:
		s.addLocked(c.seed, hash, w.key, []byte{})
	case len(w.value) <= maxCached:
		s.addLocked(c.seed, hash, w.key, w.value)
	}
}

func (s *shard) bytesLocked() int64 { return s.capacity + int64(len(s.byHash))*hashEntryBytes }

func (s *shard) chunkSize() int { return int(min(s.limit/leastChunks, 1<<offsetBits)) }

func (s *shard) entryLocked(hash uint64) (*cacheChunk, cacheEntry) {
	at, ok := s.byHash[hash]
	if !ok {
		return nil, nil
	}
	chunk := s.chunks[at>>offsetBits]
	return chunk, parseEntry(chunk.entries[uint16(at):])
}

func (s *shard) removeLocked(hash uint64, chunk *cacheChunk, e cacheEntry) {
	delete(s.byHash, hash)
	chunk.live -= len(e)
	s.live -= int64(len(e))
}

// addLocked adds an entry for a free hash, and evicts others to stay within the limit.
func (s *shard) addLocked(seed maphash.Seed, hash uint64, key string, value []byte) {
	if int64(entryHeader+len(key)+len(value)+hashEntryBytes) > s.limit {
		return
	}
	s.appendLocked(hash, key, value)
	for mayKeep := true; s.bytesLocked() > s.limit; mayKeep = false {
		// Otherwise the updates of hot keys would push the others out of a cache that has room for all.
		if evicted := s.evictLocked(seed); mayKeep && evicted.bytes <= s.chunkSize()/2 {
			for _, e := range evicted.entries {
				s.appendLocked(maphash.Bytes(seed, e.key()), asString(e.key()), e.value())
			}
		}
	}
}

func (s *shard) appendLocked(hash uint64, key string, value []byte) {
	size, chunk := entryHeader+len(key)+len(value), s.chunks[s.last]
	if chunk == nil || len(chunk.entries)+size > cap(chunk.entries) {
		chunk = &cacheChunk{entries: make([]byte, 0, max(size, s.chunkSize()))}
		s.last++
		s.chunks[s.last] = chunk
		s.capacity += int64(cap(chunk.entries))
	}
	s.byHash[hash] = s.last<<offsetBits | uint64(len(chunk.entries))
	length := len(value)
	if value == nil {
		length = absent
	}
	b := binary.LittleEndian.AppendUint16(chunk.entries, uint16(len(key)))
	b = binary.LittleEndian.AppendUint16(b, uint16(length))
	chunk.entries = append(append(b, key...), value...)
	chunk.live += size
	s.live += int64(size)
}

// evictsBefore prefers the emptier of two chunks if it is at most half full, and otherwise the older one.
func (s *shard) evictsBefore(a, b uint64) bool {
	if x, y := s.chunks[a].live, s.chunks[b].live; min(x, y) <= s.chunkSize()/2 {
		return x < y
	}
	return a < b
}

// evictedEntries is the entries that were current in an evicted chunk.
type evictedEntries struct {
	entries []cacheEntry
	bytes   int
}

// evictLocked removes a chunk, of which there must be one. It takes the last one only if there is no other.
func (s *shard) evictLocked(seed maphash.Seed) (evicted evictedEntries) {
	number, sampled := s.last, 0
	for n := range s.chunks { // from a random place on
		if n != s.last && (number == s.last || s.evictsBefore(n, number)) {
			number = n
		}
		if sampled++; sampled == evictionSample {
			break
		}
	}
	chunk := s.chunks[number]
	evicted.bytes = chunk.live
	for offset := 0; chunk.live > 0; {
		e := parseEntry(chunk.entries[offset:])
		if hash := maphash.Bytes(seed, e.key()); s.byHash[hash] == number<<offsetBits|uint64(offset) {
			s.removeLocked(hash, chunk, e)
			evicted.entries = append(evicted.entries, e)
		}
		offset += len(e)
	}
	delete(s.chunks, number)
	s.capacity -= int64(cap(chunk.entries))
	return evicted
}
