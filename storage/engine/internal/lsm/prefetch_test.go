package lsm

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// failingFile counts its reads.
type failingFile struct{ reads int }

func (f *failingFile) ReadAt([]byte, int64) (int, error) {
	f.reads++
	return 0, errors.New("prefetch failed")
}

func TestBlocksArePrefetchedOnlyAfterOneFromTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var diskReads int64
		p := prefetcher{diskReads: func() int64 { return diskReads }}
		var file failingFile
		for _, step := range []struct {
			blocks, want int
			takes        time.Duration
			diskReads    int64
		}{
			{10, 0, 2 * slowBlock, 0}, // preempted
			{10, 0, slowBlock, 1},     // the reads are another goroutine's
			{1, 0, 2 * slowBlock, 1},
			{2 * prefetchedBlocks, 2 * prefetchedBlocks, 2 * slowBlock, 1},
			{2 * prefetchedBlocks, prefetchedBlocks, 2 * slowBlock, 0},
		} {
			file.reads = 0
			for range step.blocks {
				copied := false
				p.read(&file, 0, make([]byte, 1), func() {
					time.Sleep(step.takes)
					diskReads += step.diskReads
					copied = true
				})
				if !copied {
					t.Fatal("the block was not read from the mapping")
				}
			}
			if file.reads != step.want {
				t.Errorf("%d of %d blocks that take %v were prefetched, want %d", file.reads, step.blocks, step.takes, step.want)
			}
		}
	})
}

func TestLookupOfTwoBlocksIsNoScan(t *testing.T) {
	var d scanDetector
	for i, read := range []struct {
		block int
		scan  bool
	}{
		{7, false}, {8, false}, {8, false},
		{20, false}, {21, false}, {22, true}, {22, true}, {23, true},
		{9, false}, {8, false}, {7, true},
	} {
		if got := d.note(read.block); got != read.scan {
			t.Errorf("read %d of block %d: scan = %v", i, read.block, got)
		}
	}
}
