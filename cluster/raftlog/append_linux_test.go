package raftlog

import (
	"os"
	"syscall"
	"testing"
)

// BenchmarkUncachedAppend appends to a segment that is not in the page cache, and counts the reads of the disk.
func BenchmarkUncachedAppend(b *testing.B) {
	const size = 16 << 20
	for _, name := range []string{"bytes", "pages"} {
		b.Run(name, func(b *testing.B) {
			created, err := os.CreateTemp(".", "bench-") // the temporary directory need not be on a disk
			if err != nil {
				b.Fatal(err)
			}
			defer os.Remove(created.Name())
			f := &osFile{File: created}
			defer f.Close()
			if err := f.Allocate(size, func() {}); err != nil {
				b.Fatal(err)
			}
			read := func() float64 {
				var u syscall.Rusage
				if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
					b.Fatal(err)
				}
				return float64(u.Inblock) * 512
			}
			var w pageWriter
			s, frame, before := &segment{file: f, allocated: size}, make([]byte, 1000), read()
			for i := int64(0); b.Loop(); i++ {
				offset := i % (size / 1000) * 1000
				if offset == 0 {
					evict(f)
				}
				if name == "pages" {
					err = w.write(s, frame, offset)
				} else {
					_, err = f.WriteAt(frame, offset)
				}
				if err == nil {
					err = f.Sync()
				}
				if err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric((read()-before)/float64(b.N), "B-read/op")
		})
	}
}
