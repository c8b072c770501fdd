package engine

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	// maxHeight is the number of levels of the skip list. Each has a quarter of the keys of the one below.
	maxHeight = 14
	keyShards = 64
	// hashEntryBytes is about what a map takes for one of its entries, with its empty places.
	hashEntryBytes = 32
	// slotOverhead is the mean size of a slot's padding, its links and its entry in a map.
	slotOverhead = 2*wordSize + hashEntryBytes
)

// keySet has the keys of a delta, each in a slot. A skip list orders them, and hash maps find one in a
// fraction of the time. It is safe for concurrent use, and only the maps have locks.
type keySet struct {
	arena arena
	// head is the slot before all keys.
	head   address
	seed   maphash.Seed
	shards [keyShards]keyShard
	// expected is the initial capacity of the maps together.
	expected int
}

type keyShard struct {
	sync.RWMutex
	// byHash gives a key whose hash is taken the next free one.
	byHash map[uint64]address
}

// slot is the record of a key:
//
//	address of the newest write | key length u16 | key | padding | address of the next slot, for each level
type slot []byte

const slotKeyOffset = wordSize + 2

func (s slot) newest() *atomic.Uint64 { return word(s, 0) }

func (s slot) keyEnd() int { return slotKeyOffset + int(binary.LittleEndian.Uint16(s[wordSize:])) }

func (s slot) key() []byte { return s[slotKeyOffset:s.keyEnd()] }

func (s slot) next(level int) *atomic.Uint64 { return word(s, alignWord(s.keyEnd())+level*wordSize) }

func (k *keySet) init(expected int) {
	k.seed, k.expected = maphash.MakeSeed(), expected
	k.head, _ = k.newSlot(nil, maxHeight)
}

func (k *keySet) slot(at address) slot { return k.arena.at(at) }

func (k *keySet) newSlot(key []byte, height int) (address, slot) {
	at, s := k.arena.allocate(alignWord(slotKeyOffset+len(key)) + height*wordSize)
	binary.LittleEndian.PutUint16(s[wordSize:], uint16(len(key)))
	copy(s[slotKeyOffset:], key)
	return at, s
}

// find returns the slot of a key, or nil.
func (k *keySet) find(key []byte) slot {
	hash := maphash.Bytes(k.seed, key)
	shard := &k.shards[hash%keyShards]
	shard.RLock()
	defer shard.RUnlock()
	s, _ := k.probe(shard, hash, key)
	return s
}

// probe returns the slot of a key, or else a free hash for it.
func (k *keySet) probe(shard *keyShard, hash uint64, key []byte) (slot, uint64) {
	for ; ; hash++ {
		if s := k.slot(shard.byHash[hash]); s == nil || bytes.Equal(s.key(), key) {
			return s, hash
		}
	}
}

// add returns the slot of a key, which it creates if necessary.
func (k *keySet) add(key []byte) slot {
	hash := maphash.Bytes(k.seed, key)
	shard := &k.shards[hash%keyShards]
	// The lock covers the skip list too, so that nobody writes to a slot that an iterator cannot reach yet.
	shard.Lock()
	defer shard.Unlock()
	s, free := k.probe(shard, hash, key)
	if s != nil {
		return s
	}
	height := min(1+bits.LeadingZeros64(hash)/2, maxHeight)
	at, s := k.newSlot(key, height)
	k.link(at, height)
	if shard.byHash == nil {
		shard.byHash = make(map[uint64]address, k.expected/keyShards)
	}
	shard.byHash[free] = at
	return s
}

// link inserts a slot into the skip list, which must not have its key.
func (k *keySet) link(at address, height int) {
	s := k.slot(at)
	var p path
	k.descend(&p, maxHeight, s.key())
	for level := range height {
		for before := k.slot(p[level]); ; {
			next := before.next(level).Load()
			if after := k.slot(next); after != nil && bytes.Compare(after.key(), s.key()) < 0 {
				before = after // it was inserted meanwhile
				continue
			}
			if s.next(level).Store(next); before.next(level).CompareAndSwap(next, at) {
				break
			}
		}
	}
}

// path has the last slot before some key in each level of the skip list.
type path [maxHeight]address

// descend sets the levels of a path below top. The higher ones must already precede the key.
func (k *keySet) descend(p *path, top int, key []byte) {
	at := k.head
	if top < maxHeight {
		at = p[top]
	}
	s, beyond := k.slot(at), address(0)
	for level := top - 1; level >= 0; level-- {
		for next := s.next(level).Load(); next != beyond; next = s.next(level).Load() {
			after := k.slot(next)
			if after == nil || bytes.Compare(after.key(), key) >= 0 {
				beyond = next
				break
			}
			at, s = next, after
		}
		p[level] = at
	}
}

// stepBack moves a path from the slot at its lowest level, which is not the head, to the one before.
// On average that takes a constant time.
func (k *keySet) stepBack(p *path) {
	top := 1
	for top < maxHeight && p[top] == p[0] {
		top++
	}
	k.descend(p, top, k.slot(p[0]).key())
}

// after returns the slot that follows s, or nil.
func (k *keySet) after(s slot) slot { return k.slot(s.next(0).Load()) }
