package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
)

const (
	segmentSuffix = ".log"
	sparePrefix   = "spare-"
	// maxSpares is how many old segments are kept to be written over: about as many
	// as are freed at a time where much is written. Zeros for a new one take as long
	// as what is then written to it several times over, as its memory is new, too.
	maxSpares = 8
)

func segmentName(number uint32) string { return fmt.Sprintf("%010d%s", number, segmentSuffix) }

// allocator keeps the next segment ready, so that the committer need not wait
// while it is allocated.
type allocator struct {
	log   *Log
	ready chan prepared
	// wanted holds a token while somebody waits for a segment.
	wanted chan struct{}
	quit   chan struct{}
	done   sync.WaitGroup
	// first returns the outcome of the first preparation, and waits for it.
	first func() error
	// thrifty says that there is no room for spares.
	thrifty atomic.Bool
	// idle says that there is no use for them.
	idle atomic.Bool
	// spareCount is the length of spares, for readers that must not wait for the disk.
	spareCount atomic.Int64

	mu struct {
		sync.Mutex
		spares []string
	}
}

// Economize says whether the disk has no room for files that are kept only to be
// written over.
func (l *Log) Economize(thrifty bool) {
	l.allocator.thrifty.Store(thrifty)
	if thrifty {
		l.allocator.dropSpares()
	}
}

func (a *allocator) dropSpares() {
	l := a.log
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.mu.spares) > 0 {
		last := len(a.mu.spares) - 1
		if err := l.fs.Remove(a.mu.spares[last]); err != nil {
			l.fail(diskFailed(err))
			return
		}
		a.mu.spares = a.mu.spares[:last]
		a.spareCount.Add(-1)
	}
}

// AwaitSegment waits until the segment that follows the one in use at Open has been allocated, and
// returns the error if the disk had no space for it.
func (l *Log) AwaitSegment() error { return l.allocator.first() }

// prepared is a segment ready for use, or why there is none.
type prepared struct {
	segment *segment
	err     error
}

func (a *allocator) init(l *Log) {
	a.log = l
	a.ready = make(chan prepared)
	a.wanted = make(chan struct{}, 1)
	a.quit = make(chan struct{})
}

// start prepares segments from the given number on, one ahead of its use.
func (a *allocator) start(number uint32) {
	outcome := make(chan error, 1)
	a.first = sync.OnceValue(func() error { return <-outcome })
	a.done.Go(func() {
		for first := true; ; first = false {
			seg, err := a.prepare(number, loop.New(a.wanted).Pause)
			if first {
				outcome <- err
			}
			if err != nil && !errors.Is(err, syscall.ENOSPC) {
				a.log.fail(err)
			}
			select {
			case a.ready <- prepared{seg, err}:
			case <-a.quit:
				if err == nil {
					seg.file.Close() // nothing was written to it
				}
				return
			}
			if err == nil {
				number++
			}
		}
	})
}

// stop ends the goroutine and waits for it.
func (a *allocator) stop() {
	a.wanted <- struct{}{} // nobody else waits any more
	close(a.quit)
	a.done.Wait()
}

// take returns the next segment. The disk may have been full for a while, so
// it asks twice: space may have been freed since.
func (a *allocator) take() (*segment, error) {
	p := a.await()
	if p.err != nil {
		p = a.await()
	}
	return p.segment, p.err
}

// await waits for what is prepared, and has it hurried up.
func (a *allocator) await() prepared {
	select {
	case p := <-a.ready:
		return p
	default:
	}
	a.wanted <- struct{}{}
	p := <-a.ready
	select {
	case <-a.wanted:
	default:
	}
	return p
}

// prepare makes a segment's file, from an old one if there is one. Else it calls
// pause now and then.
func (a *allocator) prepare(number uint32, pause func()) (*segment, error) {
	l := a.log
	seg := &segment{number: number, name: l.path(segmentName(number)), seed: record.NewSeed(l.salt, number)}
	seg.allocated = l.options.SegmentBytes
	var err error
	if spare := a.takeSpare(); spare != "" {
		if err = l.fs.Rename(spare, seg.name); err == nil {
			seg.file, err = l.openFile(seg.name)
		}
	} else if seg.file, err = l.fs.Create(seg.name); err == nil {
		err = seg.file.Allocate(l.options.SegmentBytes, pause)
	}
	if err == nil {
		err = l.fs.SyncDir(l.options.Dir)
	}
	if err != nil {
		if seg.file != nil {
			seg.file.Close()
		}
		l.fs.Remove(seg.name) // the next attempt needs its name and space; if it stays, Open removes it
		return nil, diskFailed(err)
	}
	return seg, nil
}

func (a *allocator) takeSpare() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := len(a.mu.spares)
	if n == 0 {
		return ""
	}
	spare := a.mu.spares[n-1]
	a.mu.spares = a.mu.spares[:n-1]
	a.spareCount.Add(-1)
	return spare
}

// recycle takes a file that is of no more use, and is closed, as a spare, or
// removes it if it is not of the right size or there are enough.
func (a *allocator) recycle(name string, size int64) error {
	l := a.log
	a.mu.Lock()
	defer a.mu.Unlock()
	unwanted := a.thrifty.Load() || a.idle.Load() || l.Stats().DiskBytes+size > l.options.BudgetBytes
	if size != l.options.SegmentBytes || len(a.mu.spares) >= maxSpares || unwanted {
		if err := l.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return diskFailed(err)
		}
	} else {
		spare := name
		if base := filepath.Base(name); !strings.HasPrefix(base, sparePrefix) {
			spare = l.path(sparePrefix + base)
			if err := l.fs.Rename(name, spare); err != nil {
				return diskFailed(err)
			}
		}
		// A spare of the same name, left by an unused segment of the same number,
		// is replaced.
		if !slices.Contains(a.mu.spares, spare) {
			a.mu.spares = append(a.mu.spares, spare)
			a.spareCount.Add(1)
		}
	}
	if err := l.fs.SyncDir(l.options.Dir); err != nil {
		return diskFailed(err)
	}
	return nil
}
