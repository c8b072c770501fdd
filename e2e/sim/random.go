package sim

import (
	"math/rand/v2"
	"sync"
)

// sharedRandom is a seeded source of random numbers that is safe for concurrent use.
type sharedRandom struct {
	mu     sync.Mutex
	source *rand.Rand
}

func newSharedRandom(seed uint64) *sharedRandom {
	return &sharedRandom{source: rand.New(rand.NewPCG(seed, 0))}
}

// below returns a number in [0, n).
func (r *sharedRandom) below(n int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.source.Int64N(n)
}
