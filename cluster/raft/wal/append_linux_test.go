package wal

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// BenchmarkUncachedAppend appends to a segment that is not in the page cache, and counts the reads of the disk.
// The log uses pages. The other cases are the alternatives: partial pages, and direct I/O.
func BenchmarkUncachedAppend(b *testing.B) {
	const size = 16 << 20
	for _, name := range []string{"bytes", "pages", "direct"} {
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
			var w pageWriter
			s, frame := &segment{file: f, allocated: size}, make([]byte, 1000)
			write := func(offset int64) error { return errors.Join(w.write(s, frame, offset), f.Sync()) }
			switch name {
			case "bytes":
				write = func(offset int64) error {
					_, err := f.WriteAt(frame, offset)
					return errors.Join(err, f.Sync())
				}
			case "direct":
				write = directWriter(b, created.Name(), int64(len(frame)))
			}
			readBefore, cpuBefore := usage(b)
			for i := int64(0); b.Loop(); i++ {
				offset := i % (size / 1000) * 1000
				if offset == 0 {
					evict(f)
				}
				if err := write(offset); err != nil {
					b.Fatal(err)
				}
			}
			read, cpu := usage(b)
			b.ReportMetric((read-readBefore)/float64(b.N), "B-read/op")
			b.ReportMetric((cpu-cpuBefore)/float64(b.N), "CPU-ns/op")
		})
	}
}

// directWriter returns a function that makes the pages of n bytes durable with one system call.
func directWriter(b *testing.B, name string, n int64) func(offset int64) error {
	f, err := os.OpenFile(name, os.O_WRONLY|syscall.O_DIRECT|syscall.O_DSYNC, 0)
	if err != nil {
		b.Skip(err)
	}
	b.Cleanup(func() { f.Close() })
	aligned, err := syscall.Mmap(-1, 0, int(n+2*pageBytes), syscall.PROT_READ, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { syscall.Munmap(aligned) })
	return func(offset int64) error {
		head := offset % pageBytes
		_, err := f.WriteAt(aligned[:(head+n+pageBytes-1)/pageBytes*pageBytes], offset-head)
		return err
	}
}

func usage(b *testing.B) (bytesRead, cpuNanos float64) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return float64(u.Inblock) * 512, float64(u.Utime.Nano() + u.Stime.Nano())
}
