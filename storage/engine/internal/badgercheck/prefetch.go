package badgercheck

import (
	"io"
	"sync/atomic"
	"time"
)

const (
	// A block that takes longer than slowBlock to read has probably come from the disk.
	slowBlock = 100 * time.Microsecond
	// prefetchedBlocks is how many blocks are prefetched after a slow one.
	prefetchedBlocks = 1024
)

// prefetcher brings single blocks into the page cache with a system call, before Badger touches their
// mapping. A page fault would read 128 KiB or more around the block, which evicts other data, and Go
// could not give the processor to another goroutine meanwhile.
//
// The call is wasted on a block that is in memory, so it is made only while some are slow.
type prefetcher struct{ remaining atomic.Int32 }

// read calls touch, which reads a part of a file's mapping.
func (p *prefetcher) read(file io.ReaderAt, offset int64, size int, touch func() error) error {
	began := time.Now()
	if p.remaining.Load() > 0 {
		p.remaining.Add(-1)
		_, _ = file.ReadAt(make([]byte, size), offset) // touch meets the same error
	}
	err := touch()
	if time.Since(began) > slowBlock {
		p.remaining.Store(prefetchedBlocks)
	}
	return err
}
