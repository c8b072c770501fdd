package main

import (
	"fmt"
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// memory is how a node's memory is shared out.
type memory struct{ engine, log, requests int64 }

const (
	// leastMemoryMB is what a node can work with.
	leastMemoryMB = 128
	// usualMemoryMB is what it gets where nobody says anything.
	usualMemoryMB = 1024
	// peersPerMB limits a node's peers. An idle one takes about 130 KB, and with more of them garbage
	// collection starves requests.
	peersPerMB = 3
)

// defaultMemoryMB is half of what the container may use, as files that the system
// caches count as well there, or the usual where there is no limit.
func defaultMemoryMB(limit memlimit.Provider) int64 {
	bytes, err := limit()
	if err != nil {
		return usualMemoryMB
	}
	return max(int64(bytes>>20)/2, leastMemoryMB)
}

// shareMemory shares a node's memory out. The storage engine has a quarter, requests
// under way another, and the log's cache an eighth. The rest is for connections, for
// what Badger takes to write a table, and for garbage: see gcTuner.
func shareMemory(mb int64) (memory, error) {
	if mb < leastMemoryMB {
		return memory{}, fmt.Errorf("--memory-mb %d is not enough: a node needs %d or more", mb, leastMemoryMB)
	}
	total := mb << 20
	return memory{engine: total / 4, log: min(total/8, 64<<20), requests: total / 4}, nil
}

// limitMemory has Go collect garbage in time to stay within a node's memory,
// unless GOMEMLIMIT says something else.
func limitMemory(mb int64) {
	if debug.SetMemoryLimit(-1) == math.MaxInt64 {
		debug.SetMemoryLimit(mb << 20)
	}
}
