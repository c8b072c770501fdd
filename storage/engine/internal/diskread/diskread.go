// Package diskread detects when a store's reads wait for the disk, and lets such reads overlap.
//
// Go leaves a processor with a thread that is in a system call, and may take 10 ms to notice that the call
// blocks. Reads of 1 ms are never noticed, so a process has at most GOMAXPROCS of them in flight and does
// nothing else meanwhile. A read that is expected to block therefore releases its processor first. That
// costs more than a read from the page cache, so the others do not.
package diskread

import (
	"io"
	"os"
	"sync/atomic"
	"time"
)

const (
	// overhead is about what it costs to overlap a read with other work: a goroutine, another thread,
	// and a system call for each block that is cached after all.
	overhead = 100 * time.Microsecond
	// maxSample limits the weight of one read, whose thread may only have been preempted.
	maxSample = time.Millisecond
	// Reads are slow while the balance exceeds threshold. maxBalance bounds how many fast reads end that.
	threshold  = 2 * maxSample
	maxBalance = 8 * maxSample
	// expiry ends it if there are no reads at all.
	expiry = 5 * time.Second
)

// Monitor measures the reads of one store. The zero value is ready, and is safe for concurrent use.
// For a nil Monitor, reads are never slow.
type Monitor struct {
	// balance is the time that recent reads took, minus the overhead of overlapping them.
	balance atomic.Int64
	// lastWait is when it last grew.
	lastWait atomic.Pointer[time.Time]
}

// Slow reports whether recent reads have waited long enough that overlapping them pays.
func (m *Monitor) Slow() bool {
	return m != nil && m.balance.Load() > int64(threshold) && time.Since(*m.lastWait.Load()) < expiry
}

// Record notes how long a read waited.
func (m *Monitor) Record(waited time.Duration) {
	if m == nil {
		return
	}
	change := int64(min(max(waited, 0), maxSample) - overhead)
	if change > 0 {
		m.lastWait.Store(new(time.Now()))
	}
	for {
		old := m.balance.Load()
		next := min(max(old+change, 0), int64(maxBalance))
		if next == old || m.balance.CompareAndSwap(old, next) {
			return
		}
	}
}

// ReadAt fills b like f.ReadAt. It releases the processor if the data is not in the page cache or, where the
// file system cannot tell, if reads are slow. A read from the cache counts as no wait, because on a busy
// node the clock would mistake preemption for a slow disk.
func (m *Monitor) ReadAt(f *os.File, b []byte, offset int64) error {
	hit, miss := readCached(f, b, offset)
	if hit {
		m.Record(0)
		return nil
	}
	copying := time.Duration(len(b)) // a nanosecond per byte, with the page faults of a new buffer
	if miss || m.Slow() {
		if took, ok := readBlocking(f, b, offset); ok {
			m.Record(took - copying)
			return nil
		}
	}
	began := time.Now()
	_, err := f.ReadAt(b, offset)
	m.Record(time.Since(began) - copying)
	return err
}

// Load is ReadAt for any kind of file.
func (m *Monitor) Load(file io.ReaderAt, offset int64, b []byte) error {
	if f, ok := file.(*os.File); ok {
		return m.ReadAt(f, b, offset)
	}
	began := time.Now()
	_, err := file.ReadAt(b, offset)
	m.Record(time.Since(began))
	return err
}
