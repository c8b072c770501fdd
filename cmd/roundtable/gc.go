package main

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// A garbage collection delays requests for tens of milliseconds. By default Go starts one whenever the
// heap has doubled, which is every few seconds although most of the node's memory is unused. A busy node
// therefore lets its heap grow further. An idle one allocates too little for that, and stays small.
const (
	// gcInterval is the desired time between collections.
	gcInterval = 30 * time.Second
	// gcHeapShare is the share of the memory limit that the heap may fill to reach it.
	gcHeapShare = 0.6
	// The headroom is at most steadyHeadroom, or twice the live heap if that is more. A larger multiple would
	// swing with each flush, and Go would release memory only to fault it in again.
	steadyHeadroom = 256 << 20
	// idleAllocation is the bytes per second that count as no load.
	idleAllocation = 1 << 20

	defaultGCPercent, maxGCPercent = 100, 1600
	// gcPercentStep avoids frequent changes, each of which stops the world.
	gcPercentStep = 50
	tuneGCEvery   = time.Second
)

// gcTuner chooses GOGC. The memory limit applies whatever it chooses.
type gcTuner struct {
	limit float64
	// rate is a moving average of the bytes allocated per second.
	rate float64
}

// percent takes the bytes allocated in the last tuneGCEvery, and those that survived the last collection.
func (t *gcTuner) percent(allocated, live uint64) int {
	const weight = 0.05
	t.rate += weight * (float64(allocated)/tuneGCEvery.Seconds() - t.rate)
	headroom := min((t.rate-idleAllocation)*gcInterval.Seconds(), gcHeapShare*t.limit-float64(live), float64(max(steadyHeadroom, 2*live)))
	percent := int(min(max(100*headroom/float64(max(live, 1)), defaultGCPercent), maxGCPercent))
	return percent - percent%gcPercentStep
}

// tuneGC adjusts GOGC until stop is called, unless the user has set it. The memory limit must be set.
func tuneGC() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		defer debug.SetGCPercent(debug.SetGCPercent(defaultGCPercent))
		t := gcTuner{limit: float64(debug.SetMemoryLimit(-1))}
		before, _ := readHeap()
		for current := defaultGCPercent; loop.Sleep(ctx, tuneGCEvery); {
			allocated, live := readHeap()
			if percent := t.percent(allocated-before, live); percent != current {
				debug.SetGCPercent(percent)
				current = percent
			}
			before = allocated
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// readHeap returns the bytes ever allocated, and those that Go multiplies by GOGC.
func readHeap() (allocated, live uint64) {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64(), s[1].Value.Uint64() + s[2].Value.Uint64()
}
