package lsm

import (
	"io"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/storage/engine/internal/diskread"
)

const (
	// A block that takes longer than slowBlock to read has come from the disk, or its
	// thread was preempted.
	slowBlock = 100 * time.Microsecond
	// prefetchedBlocks is how many blocks are prefetched after one from the disk.
	prefetchedBlocks = 1024
)

// prefetcher reads single blocks with a system call instead of through their mapping. A page fault would read
// 128 KiB or more around the block, which evicts other data, and Go could not give the processor to another
// goroutine meanwhile.
//
// The call is wasted on a block that is in memory, so it is made only while some come from the disk.
type prefetcher struct {
	// diskReads returns a count that grows when the process reads from a disk.
	diskReads func() int64
	// monitor may be nil.
	monitor *diskread.Monitor

	remaining atomic.Int32
	seenReads atomic.Int64
}

func processDiskReads() int64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for invalid arguments
	return int64(u.Inblock) + int64(u.Majflt)
}

// read fills b with a part of a file, or else calls useMapping, which then also meets any error.
func (p *prefetcher) read(file io.ReaderAt, offset int64, b []byte, useMapping func()) (filled bool) {
	began := time.Now()
	loads := p.remaining.Load() > 0 && p.remaining.Add(-1) >= 0 || p.monitor.Slow()
	if filled = loads && p.monitor.Load(file, offset, b) == nil; !filled {
		useMapping()
	}
	var waited time.Duration
	if took := time.Since(began); took > slowBlock {
		if reads := p.diskReads(); p.seenReads.Swap(reads) != reads {
			p.remaining.Store(prefetchedBlocks)
			waited = took
		}
	}
	if !loads {
		p.monitor.Record(waited)
	}
	return filled
}

// scanDetector tells scans of an SSTable from lookups. One step to a neighboring block is no scan yet:
// a lookup of the first key of a block reads the block before it too.
type scanDetector struct{ last, steps atomic.Int32 }

// note records that a block is read, and reports whether it continues a scan.
func (d *scanDetector) note(block int) bool {
	steps := d.steps.Load()
	switch int32(block) - d.last.Swap(int32(block)) {
	case 0:
	case -1, 1:
		steps = min(steps+1, 2)
	default:
		steps = 0
	}
	d.steps.Store(steps)
	return steps == 2
}
