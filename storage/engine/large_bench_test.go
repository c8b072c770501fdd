//go:build linux

package engine

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"
	"time"
)

// BenchmarkLargeStore looks up and inserts values of 1 KB under random keys, then scans them and reads
// some at random. Run it with -benchtime 1000000x or more, so that compactions count, and with a memory
// limit for reads from the disk.
func BenchmarkLargeStore(b *testing.B) {
	const valueBytes = 1000
	e, err := Open(Options{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	defer e.Close()
	cpu, written := resourcesUsed()
	var batch Batch
	key, value := make([]byte, 32), make([]byte, valueBytes)
	for i := range uint64(b.N) {
		largeStoreKey(key, i)
		if _, err := e.Get(key); !errors.Is(err, ErrNotFound) {
			b.Fatalf("Get of a new key: %v", err)
		}
		if batch.Put(key, value); i%100 == 99 {
			err = e.Commit(&batch)
			batch.Reset()
		}
		if err == nil && i%100_000 == 99_999 {
			err = e.Checkpoint()
		}
		if err != nil {
			b.Fatal(err)
		}
		for i%1000 == 0 && compactionDue(e) { // or the store would end with a backlog
			time.Sleep(10 * time.Millisecond)
		}
	}
	cpuAfter, writtenAfter := resourcesUsed()
	b.ReportMetric(float64(cpuAfter-cpu)/1e3/float64(b.N), "CPU-µs/op")
	b.ReportMetric(float64(writtenAfter-written)/valueBytes/float64(b.N), "write-amplification")

	view := e.View()
	defer view.Close()
	it := view.Iterate([]byte{0}, []byte{1}, false)
	defer it.Close()
	for it.Next() {
		if _, err := it.Value(); err != nil {
			b.Fatal(err)
		}
	}
	scanned, _ := resourcesUsed()
	b.ReportMetric(float64(scanned-cpuAfter)/1e3/float64(b.N), "scan-µs/op")
	readAtRandom(b, e)
}

func largeStoreKey(dst []byte, i uint64) { binary.BigEndian.PutUint64(dst[9:], i*0x9e3779b97f4a7c15) }

func readAtRandom(b *testing.B, e *Engine) {
	const readers, reads = 16, 2000
	committed := uint64(b.N / 100 * 100)
	if committed == 0 {
		return
	}
	var before, after syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &before)
	began := time.Now()
	var all sync.WaitGroup
	for range readers {
		all.Go(func() {
			key := make([]byte, 32)
			for range reads {
				largeStoreKey(key, rand.Uint64N(committed))
				if _, err := e.Get(key); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &after)
	b.ReportMetric(readers*reads/time.Since(began).Seconds(), "gets/s")
	b.ReportMetric(float64(after.Inblock-before.Inblock)/2/(readers*reads), "KiB-read/get")
}

func compactionDue(e *Engine) bool {
	for _, l := range e.shape().Levels {
		if l.Score >= 1 {
			return true
		}
	}
	return false
}

func resourcesUsed() (cpuNanos, writtenBytes int64) {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for invalid arguments
	return u.Utime.Nano() + u.Stime.Nano(), int64(u.Oublock) * 512
}
