package engine

import (
	"sync"
	"sync/atomic"
	"unsafe"
)

const (
	// Chunks double in size, so that a delta with few writes stays small.
	firstChunk, chunkDoublings = 4 << 10, 4
	maxChunk                   = firstChunk << chunkDoublings
	// maxSharedRecord bounds the space that is lost at the end of a chunk. A longer record has a chunk of its own.
	maxSharedRecord = maxChunk / 8
	wordSize        = 8
)

// arena allocates records in chunks of bytes, which the garbage collector does not scan. It frees
// nothing, and is safe for concurrent use. The zero arena is empty.
type arena struct {
	// chunks is replaced under mu. Chunk 0 is empty.
	chunks atomic.Pointer[[][]byte]
	// free is where the unused part of the current chunk begins.
	free atomic.Uint64
	mu   sync.Mutex
}

// address locates a record in an arena: the number of its chunk, and its offset. 0 is no record.
type address = uint64

// at returns a record, followed by the rest of its chunk.
func (a *arena) at(record address) []byte {
	if record == 0 {
		return nil
	}
	return (*a.chunks.Load())[record>>32][uint32(record):]
}

// allocate returns n zeroed bytes, aligned for word.
func (a *arena) allocate(n int) (address, []byte) {
	if n = alignWord(n); n > maxSharedRecord {
		chunk := make([]byte, n)
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.addLocked(chunk), chunk
	}
	for {
		free := a.free.Load()
		if rest := a.at(free); len(rest) < n {
			a.replaceChunk(free, n)
		} else if a.free.CompareAndSwap(free, free+address(n)) {
			return free, rest[:n]
		}
	}
}

// replaceChunk begins a chunk of at least n bytes, unless free is outdated.
func (a *arena) replaceChunk(free address, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.free.Load() == free {
		a.free.Store(a.addLocked(make([]byte, max(n, firstChunk<<min(free>>32, chunkDoublings)))))
	}
}

func (a *arena) addLocked(chunk []byte) address {
	chunks := [][]byte{nil}
	if old := a.chunks.Load(); old != nil {
		chunks = *old
	}
	chunks = append(chunks, chunk)
	a.chunks.Store(&chunks)
	return address(len(chunks)-1) << 32
}

// arenaBytes is about the memory of a record of n bytes, with its share of the unused ends of chunks.
func arenaBytes(n int) int64 { return int64(n + n/8) }

func alignWord(n int) int { return (n + wordSize - 1) &^ (wordSize - 1) }

// word returns the bytes at an aligned offset of a record for atomic access.
func word(record []byte, offset int) *atomic.Uint64 {
	return (*atomic.Uint64)(unsafe.Pointer((*[wordSize]byte)(record[offset:])))
}

// asString does not copy b, which must never change.
func asString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
