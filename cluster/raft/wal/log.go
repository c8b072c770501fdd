package wal

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/loop/coalesce"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// Options configures a Log.
type Options struct {
	// Dir is the folder of the log. It is made if need be and holds nothing
	// else.
	Dir string
	// FS is the file system; nil means OS().
	FS FS
	// SegmentBytes is the size of a segment file; 0 means 64 MiB, or 4 MiB
	// without Sync. It may differ from one Open to the next.
	SegmentBytes int64
	// BudgetBytes is the disk space for all segments; 0 means 2 GiB. It is raised to eight segments. The
	// log keeps no spares beyond it, and the caller does the rest with Compact and Reclaim.
	BudgetBytes int64
	// CacheBytes bounds the memory that holds the tail of the log for readers;
	// 0 means 64 MiB, or 4 MiB without Sync. All groups share it.
	CacheBytes int64
	// Fatal is called once, when the log has failed and the process must end:
	// it can no longer keep what Raft promises. It must not wait for Close, nor
	// for any call of the log. Required.
	Fatal func(error)
	// Sync says that a call returns only when its record is durable. It is
	// false only for development in memory; Open refuses that on a real disk.
	Sync bool
	// Sealer encrypts the entries. It stays with the log: nil is a log that is not
	// encrypted.
	Sealer *seal.Sealer
	// StuckAfter is how long one commit may take before the disk counts as
	// hung and Fatal is called; 0 means 10 seconds.
	StuckAfter time.Duration
	// OnSync, if set, is told the duration of each sync of a commit or a probe. It must not block.
	OnSync func(time.Duration)

	// AtLeast is the Bounds of an earlier run. A log that falls short of them is damaged.
	AtLeast Bounds

	// Repair tolerates damage that hides nothing needed. The caller must call Log.Repair when Log.Damaged
	// says so, and discard a group's Lost entries before it starts Raft.
	Repair bool

	// salt is the salt of a new log, for tests; 0 means a random one.
	salt uint64
}

func (o *Options) ensureDefaults() {
	size := int64(64 << 20)
	if !o.Sync {
		size = 4 << 20
	}
	if o.SegmentBytes == 0 {
		o.SegmentBytes = size
	}
	o.BudgetBytes = max(cmp.Or(o.BudgetBytes, 2<<30), minBudgetSegments*o.SegmentBytes)
	if o.CacheBytes == 0 {
		o.CacheBytes = size
	}
	if o.FS == nil {
		o.FS = OS()
	}
	if o.StuckAfter == 0 {
		o.StuckAfter = 10 * time.Second
	}
}

func (o *Options) validate() error {
	switch {
	case o.Dir == "":
		return broken("options: Dir is missing")
	case o.Fatal == nil:
		return broken("options: Fatal is missing")
	case o.SegmentBytes < record.SegmentHeaderSize+record.FrameHeaderSize || o.SegmentBytes > maxRequestBytes:
		return broken("options: SegmentBytes %d is not between a header and 1 GiB", o.SegmentBytes)
	case !o.Sync && isOS(o.FS):
		return broken("options: Sync may be off only in memory")
	}
	return nil
}

// Log is the write-ahead log of a node. Its methods may be called from any
// goroutine.
type Log struct {
	// tasks is set by Coalesce.
	tasks   atomic.Pointer[coalesce.Tracker]
	options Options
	fs      FS
	salt    uint64
	lock    io.Closer
	// shortest is Bounds.SegmentBytes.
	shortest int64
	cache    cache

	// committer, allocator and cleaner each have one goroutine, which Close
	// waits for.
	committer committer
	allocator allocator
	cleaner   cleaner

	summaries summaries
	damaged   chan struct{}
	rolled    chan struct{}

	// ended is set when the log has failed or was closed; dead is closed when
	// it has failed.
	ended atomic.Pointer[ending]
	dead  chan struct{}

	// requests recycles what submit hands to the committer.
	requests sync.Pool
	// wake hands the committer to its goroutine.
	wake  chan struct{}
	queue struct {
		sync.Mutex
		waiting []*request
		held    bool // someone holds the committer
		closed  bool
	}
	// holders are the callers that hold the committer.
	holders sync.WaitGroup

	// births has what is put there while a peer is created or destroyed. It is no mutex, as
	// that waits for the disk, and the simulator's time goes on only while nobody waits for one.
	births chan struct{}

	// mu guards the state. Only the committer changes it, but for the cleaner,
	// which takes away the oldest segment.
	mu struct {
		sync.RWMutex
		state
	}

	// position is the number of the last frame that is durable.
	position atomic.Uint64

	stats struct {
		frames, bytes, entries, moved atomic.Uint64
	}
}

// Position says how far the log has come: it counts the commits that are durable,
// and only grows, over restarts, too. So a log that is behind a position which it
// has told was put back to an earlier copy.
func (l *Log) Position() uint64 { return l.position.Load() }

// Group returns the log of a group's peer on this node, making it, durably,
// if it is not there. It refuses a peer that was destroyed, and another peer
// of a group that has one here.
func (l *Log) Group(id cluster.GroupID, peer cluster.PeerID) (*GroupLog, error) {
	l.births <- struct{}{}
	defer func() { <-l.births }()
	if g, ok := l.Lookup(id); ok {
		if g.peer != peer {
			return nil, broken("group %v has peer %v on this node, so it cannot have %v", id, g.peer, peer)
		}
		return g, l.usable()
	}
	if l.Destroyed(id, peer) {
		return nil, errDestroyed
	}
	g := newGroupLog(l, id, peer)
	if err := l.submit(&createPeer{g}); err != nil {
		return nil, err
	}
	return g, nil
}

// Lookup returns the log of a group if it has one here.
func (l *Log) Lookup(id cluster.GroupID) (*GroupLog, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	g, ok := l.mu.groups[id]
	return g, ok
}

// Groups returns the groups that have a log here, by id.
func (l *Log) Groups() []*GroupLog {
	l.mu.RLock()
	defer l.mu.RUnlock()
	groups := make([]*GroupLog, 0, len(l.mu.groups))
	for _, g := range l.mu.groups {
		groups = append(groups, g)
	}
	slices.SortFunc(groups, func(a, b *GroupLog) int { return cmp.Compare(a.id, b.id) })
	return groups
}

// Destroy ends a peer for ever: its entries and stable values are gone when it
// returns, and Group refuses the peer from then on, also after a restart. It
// does so too for a peer that never was here. Destroying twice is no error.
func (l *Log) Destroy(id cluster.GroupID, peer cluster.PeerID) error {
	l.births <- struct{}{}
	defer func() { <-l.births }()
	if l.Destroyed(id, peer) {
		return l.usable()
	}
	d := &destroyPeer{id: id, peer: peer}
	if g, ok := l.Lookup(id); ok && g.peer == peer {
		d.group = g
	}
	return l.submit(d)
}

// Destroyed says whether a peer was destroyed here.
func (l *Log) Destroyed(id cluster.GroupID, peer cluster.PeerID) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Contains(l.mu.destroyed[id], peer)
}

// Stats says how large the log is and what was written to it since Open.
type Stats struct {
	// Segments is the number of segments, Bytes what they hold, and LiveBytes
	// how much of that is entries that are still of use.
	Segments         int
	Bytes, LiveBytes int64
	// DiskBytes is the size of the files, including the next segment and SpareBytes of spares.
	// BudgetBytes is the budget in effect.
	DiskBytes, SpareBytes, BudgetBytes int64
	// Frames is the number of commits, each one write and one sync;
	// BytesWritten is their size.
	Frames, BytesWritten uint64
	// Entries is the number of entries appended, Moved that of entries written
	// again so that an old segment could be freed.
	Entries, Moved uint64
}

// Stats returns the numbers of the moment.
func (l *Log) Stats() Stats {
	l.mu.RLock()
	defer l.mu.RUnlock()
	s := Stats{
		Segments:     len(l.mu.segments),
		LiveBytes:    l.mu.live,
		Frames:       l.stats.frames.Load(),
		BytesWritten: l.stats.bytes.Load(),
		Entries:      l.stats.entries.Load(),
		Moved:        l.stats.moved.Load(),
		SpareBytes:   l.allocator.spareCount.Load() * l.options.SegmentBytes,
		BudgetBytes:  l.options.BudgetBytes,
	}
	s.DiskBytes = s.SpareBytes + l.options.SegmentBytes
	for _, seg := range l.mu.segments {
		s.Bytes += seg.used
		s.DiskBytes += seg.diskBytes()
	}
	return s
}

// submit waits until a change is durable.
func (l *Log) submit(c change) error { return l.submitAs(nil, c) }

// submitAs is submit for a caller whose task, if that is pending, is suspended while it waits.
func (l *Log) submitAs(task *coalesce.Task, c change) error {
	if err := l.usable(); err != nil {
		return err
	}
	r, _ := l.requests.Get().(*request)
	if r == nil {
		r = &request{done: make(chan error, 1)}
	}
	r.change, r.task = c, nil
	l.queue.Lock()
	if l.queue.closed {
		l.queue.Unlock()
		return errClosed
	}
	if task != nil && l.tasks.Load().End(task) { // the committer needs the queue's lock, and so finds r
		r.task = task
	}
	hold := l.enqueueLocked(r)
	l.queue.Unlock()
	return l.await(r, hold)
}

// Coalesce makes each commit wait for the pending tasks, whose changes then share its sync.
func (l *Log) Coalesce(tasks *coalesce.Tracker) { l.tasks.Store(tasks) }

// submitAhead hands over a change that nobody waits for.
func (l *Log) submitAhead(r *request) error {
	if err := l.usable(); err != nil {
		return err
	}
	l.queue.Lock()
	defer l.queue.Unlock()
	if l.queue.closed {
		return errClosed
	}
	l.queue.waiting = append(l.queue.waiting, r)
	if !l.queue.held {
		l.queue.held = true
		loop.Signal(l.wake)
	}
	return nil
}

// enqueueLocked lets a request wait for the committer. It returns true if the
// caller now holds it.
func (l *Log) enqueueLocked(r *request) bool {
	l.queue.waiting = append(l.queue.waiting, r)
	if l.queue.held {
		return false
	}
	l.queue.held = true
	l.holders.Add(1)
	return true
}

// await waits for a request, and does the work if the caller holds the
// committer.
func (l *Log) await(r *request, hold bool) error {
	if hold {
		l.committer.commitWaiting()
		if !l.committer.release() {
			loop.Signal(l.wake)
		}
		l.holders.Done()
	}
	select {
	case err := <-r.done:
		r.change = nil
		l.requests.Put(r)
		return err
	case <-l.dead:
		// The committer may still have r, so r is not used again.
		return &storage.Error{Kind: storage.Ambiguous, Op: "raftlog", Err: l.usable()}
	}
}

// Close commits what waits, marks the end of the log and closes it. Calls
// after it fail. It waits for a disk that hangs.
func (l *Log) Close() error {
	l.queue.Lock()
	if l.queue.closed {
		l.queue.Unlock()
		return errClosed
	}
	l.queue.closed = true
	l.summaries.wanted.Store(l.options.Repair)
	last := &request{change: markClosed{}, done: make(chan error, 1)}
	hold := l.enqueueLocked(last)
	l.queue.Unlock()

	err := l.await(last, hold)
	l.cleaner.stop()
	l.holders.Wait()
	close(l.committer.closing)
	<-l.committer.finished
	l.allocator.stop()
	l.ended.CompareAndSwap(nil, &ending{err: errClosed})
	return errors.Join(err, l.closeFiles())
}

// closeFiles closes what the log has open.
func (l *Log) closeFiles() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var first error
	for _, seg := range l.mu.segments {
		if err := seg.file.Close(); err != nil && first == nil {
			first = diskFailed(err)
		}
	}
	if err := l.lock.Close(); err != nil && first == nil {
		first = diskFailed(err)
	}
	return first
}
