// Package hotkey finds the heaviest keys of a stream in fixed memory.
//
// A Sketch counts keys as they arrive. Its Summary can be sent to another node, merged with others
// and trimmed, and always bounds the true weight of every key from both sides.
//
// The algorithm is Space-Saving (Metwally, Agrawal and El Abbadi, 2005) with weights, and with the
// filter of Homem and Carvalho (2010). The package knows nothing of tables or time.
package hotkey

import (
	"container/heap"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// MaxPartBytes is how much of a partition key, and of a sort key, is kept. Keys are told apart by
// a 64-bit hash of all their bytes, so long keys with a common prefix are still counted separately.
const MaxPartBytes = 256

// cellsPerCounter sizes the filter. With uniform keys, about one in this many causes an eviction.
const cellsPerCounter = 16

// Key is a partition key and an optional sort key.
type Key struct {
	Partition []byte `json:"p"`
	Sort      []byte `json:"s,omitempty"`
}

// hash must be the same on all nodes and in all releases.
func (k Key) hash() uint64 {
	h := xxhash.Sum64(k.Partition)
	if len(k.Sort) > 0 {
		h = bits.RotateLeft64(h, 29)*0x9e3779b97f4a7c15 + xxhash.Sum64(k.Sort)
	}
	return h
}

// Sketch counts weighted keys. A key that has more than 1/capacity of the total weight always has a
// counter, and no counter's Error exceeds that fraction. It is not safe for concurrent use.
type Sketch struct {
	capacity int
	byHash   map[uint64]*entry
	heap     entries
	// filter holds, for each range of hashes, an upper bound on the weight of any key without a
	// counter. No cell exceeds the lightest counter.
	filter   []float64
	totals   Totals
	distinct Distinct
}

type entry struct {
	Counter
	position int
}

// New returns a sketch with capacity counters, which must be positive.
func New(capacity int) *Sketch {
	return &Sketch{
		capacity: capacity,
		byHash:   make(map[uint64]*entry, capacity),
		filter:   make([]float64, capacity*cellsPerCounter),
	}
}

// Add counts one access with a positive weight. It does not keep the key's slices.
func (s *Sketch) Add(key Key, weight float64, write bool) {
	var written float64
	if write {
		written = weight
	}
	s.totals.add(Totals{Count: 1, Weight: weight, Written: written, Min: weight, Max: weight})

	hash := key.hash()
	if e := s.byHash[hash]; e != nil {
		e.Weight += weight
		e.Written += written
		heap.Fix(&s.heap, e.position)
		return
	}
	s.distinct.add(hash)
	cell := s.cell(hash)
	if len(s.heap) == s.capacity && *cell+weight <= s.heap[0].Upper() {
		*cell += weight
		return
	}
	earlier := *cell
	e := s.takeEntry()
	e.Hash, e.Weight, e.Written, e.Error = hash, weight, written, earlier
	e.Partition = append(e.Partition[:0], key.Partition[:min(len(key.Partition), MaxPartBytes)]...)
	e.Sort = append(e.Sort[:0], key.Sort[:min(len(key.Sort), MaxPartBytes)]...)
	s.byHash[hash] = e
	heap.Fix(&s.heap, e.position)
}

// takeEntry returns an entry of the heap for a new key. If the sketch is full, it evicts the lightest.
func (s *Sketch) takeEntry() *entry {
	if len(s.heap) < s.capacity {
		e := new(entry)
		s.heap.Push(e)
		return e
	}
	e := s.heap[0]
	delete(s.byHash, e.Hash)
	*s.cell(e.Hash) = e.Upper()
	return e
}

func (s *Sketch) cell(hash uint64) *float64 {
	i, _ := bits.Mul64(hash, uint64(len(s.filter)))
	return &s.filter[i]
}

// Summary returns a copy of what the sketch has counted.
func (s *Sketch) Summary() *Summary {
	summary := &Summary{Totals: s.totals, Floor: slices.Max(s.filter), Distinct: s.distinct, Counters: make([]Counter, len(s.heap))}
	for i, e := range s.heap {
		c := e.Counter
		c.Key = Key{Partition: slices.Clone(c.Partition), Sort: slices.Clone(c.Sort)}
		summary.Counters[i] = c
	}
	summary.sort()
	return summary
}

// entries is a min-heap by upper bound.
type entries []*entry

func (h entries) Len() int           { return len(h) }
func (h entries) Less(i, j int) bool { return h[i].Upper() < h[j].Upper() }

func (h entries) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position, h[j].position = i, j
}

func (h *entries) Push(x any) {
	e := x.(*entry)
	e.position = len(*h)
	*h = append(*h, e)
}

func (h *entries) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
