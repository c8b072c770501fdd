// Package slowdisk makes directories behave like a slow disk behind a small page cache.
//
// It mounts a FUSE file system over each directory. The kernel asks it only for pages that are not
// cached, whether a process reads them with a system call or through a mapping. Delaying system calls
// instead would miss page faults, and would also delay reads of cached pages.
//
// Mounting needs Linux, root, and a build with the tag bench, which keeps the FUSE library out of the tests.
package slowdisk

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// ErrUnavailable means that this build or machine cannot mount the file system.
var ErrUnavailable = errors.New("disk reads cannot be delayed here")

// Disk is a set of mounted directories. Any number of its reads can overlap. The zero value has no delay.
type Disk struct {
	delay, reads, bytes, waited atomic.Int64
	unmounts                    []func() error
}

// Stats describes the reads that were delayed.
type Stats struct {
	Reads, Bytes int64
	Waited       time.Duration
}

func (s Stats) String() string {
	n := max(1, s.Reads)
	return fmt.Sprintf("on average %d KiB and %v", s.Bytes/n>>10, (s.Waited / time.Duration(n)).Round(10*time.Microsecond))
}

// Delay adds a delay to each read until end is called.
func (d *Disk) Delay(delay time.Duration) (end func() Stats) {
	d.delay.Store(int64(delay))
	return func() Stats {
		d.delay.Store(0)
		return Stats{d.reads.Swap(0), d.bytes.Swap(0), time.Duration(d.waited.Swap(0))}
	}
}

// wait delays one read.
func (d *Disk) wait(bytes int) {
	if delay := time.Duration(d.delay.Load()); delay > 0 {
		began := time.Now()
		time.Sleep(delay)
		d.waited.Add(int64(time.Since(began)))
		d.reads.Add(1)
		d.bytes.Add(int64(bytes))
	}
}

// Close unmounts all directories. The processes that use them must have ended.
func (d *Disk) Close() (err error) {
	for _, unmount := range d.unmounts {
		err = errors.Join(err, unmount())
	}
	d.unmounts = nil
	return err
}

// extent is a part of a file in the page cache.
type extent struct {
	file         interface{ evict(offset, size int64) }
	offset, size int64
}

// cache tracks what is in the page cache, and evicts the oldest extents beyond its capacity.
type cache struct {
	capacity, size int64
	extents        []extent
}

func (c *cache) add(e extent) {
	c.extents, c.size = append(c.extents, e), c.size+e.size
	for c.size > c.capacity {
		oldest := c.extents[0]
		c.extents, c.size = c.extents[1:], c.size-oldest.size
		oldest.file.evict(oldest.offset, oldest.size)
	}
}
