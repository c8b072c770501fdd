//go:build linux

package engine

import (
	"encoding/binary"
	"errors"
	"syscall"
	"testing"
	"time"
)

// BenchmarkLargeStore looks up and inserts values of 1 KB under random keys, and then scans them.
// Run it with -benchtime 1000000x or more, so that compactions count.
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
		binary.BigEndian.PutUint64(key[9:], i*0x9e3779b97f4a7c15)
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
}

func compactionDue(e *Engine) bool {
	for _, l := range e.db.Levels() {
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
