package history

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/replication"
)

const (
	// sampleInterval is how often the replicator's counters are read. It divides a minute.
	sampleInterval = 10 * time.Second
	// A batch that cannot be stored is dropped after maxDelay, or when the buffer is full.
	maxDelay        minute = 30
	maxPendingBytes        = 16 << 20
)

// Options connects a Recorder to its node. All fields but Store are required.
type Options struct {
	Collector *Collector
	// Store is nil if the history is turned off. The Recorder then only maintains the Collector.
	Store   Store
	Node    cluster.NodeID
	Catalog func() *catalog.State
	// Now is the region's time.
	Now func() time.Time
	// Leads reports whether this node leads the catalog. That node records gauges and compacts.
	Leads func() bool
	// DiskFull reports whether the history must not grow. The system table itself refuses no writes.
	DiskFull func() bool
	// Size measures a table, or its index of an ID other than 0.
	Size        func(t *catalog.Table, index uint16) (items, bytes int64)
	Replication func() replication.Metrics
	// Transport reaches Serve on the other nodes.
	Transport rpc.Caller
	Logger    *slog.Logger
}

// batch is the rows of one process and minute, by table.
type batch struct {
	ID     uint64         `json:"ID"`
	Minute minute         `json:"Minute"`
	Rows   map[string]row `json:"Rows"`
}

func (b *batch) size() (bytes int) {
	for _, r := range b.Rows {
		bytes += len(r)
	}
	return bytes
}

// Recorder stores a node's metrics each minute, and reads those of the whole region. It is safe
// for concurrent use.
type Recorder struct {
	opts Options

	mu struct {
		sync.Mutex
		// coverage is zero until Run. Its Until is the open minute.
		coverage coverage
		openID   uint64
		// pending is the closed batches that are not stored yet, oldest first.
		pending     []*batch
		dropped     int64
		replication replicationSampler
		// unreachable is when each node that does not respond was first missed.
		unreachable map[cluster.NodeID]minute
	}

	writer writerState
	gauges gaugeWriter
}

// lock is a mutex whose wait can be cancelled, for holders that use the store.
type lock chan struct{}

func (l lock) acquire(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (l lock) release() { <-l }

var _ Reader = (*Recorder)(nil)

// NewRecorder returns a Recorder. It does not use the cluster before Run.
func NewRecorder(o Options) *Recorder {
	r := &Recorder{opts: o}
	r.mu.openID, r.mu.unreachable = rand.Uint64(), map[cluster.NodeID]minute{}
	r.writer = writerState{lock: make(lock, 1), listed: map[seriesKey]minute{}}
	r.gauges = gaugeWriter{lock: make(lock, 1), opts: &r.opts}
	return r
}

// Run closes each minute and stores it, until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	r.begin()
	// Each task has its own goroutine, so that a store that hangs delays no minute's end.
	var tasks sync.WaitGroup
	defer tasks.Wait()
	flush, maintain := make(chan struct{}, 1), make(chan struct{}, 1)
	if r.opts.Store != nil {
		tasks.Go(func() { r.repeat(ctx, flush, "store metrics", r.flush) })
		tasks.Go(func() {
			r.repeat(ctx, maintain, "store gauges and compact", func(ctx context.Context) error {
				return errors.Join(r.gauges.record(ctx, r.snapshotCoverage()), r.compactIfDue(ctx))
			})
		})
	}
	for {
		now := r.opts.Now()
		if !loop.Sleep(ctx, now.Truncate(sampleInterval).Add(sampleInterval).Sub(now)) {
			return
		}
		closed := r.tick(false)
		if closed {
			loop.Signal(maintain)
		}
		if pending, _ := r.Backlog(); closed || pending > 0 {
			loop.Signal(flush)
		}
	}
}

// begin opens the first minute, unless that has happened.
func (r *Recorder) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.coverage.From == 0 {
		now := minuteOf(r.opts.Now())
		r.mu.coverage = coverage{Node: r.opts.Node, Process: rand.Uint64(), From: now, Until: now, Off: r.opts.Store == nil}
	}
}

// repeat runs a task at each signal, and logs the first of a series of failures.
func (r *Recorder) repeat(ctx context.Context, wake <-chan struct{}, name string, task func(context.Context) error) {
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		}
		err := task(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			r.opts.Logger.Warn("failed to update the metric history; will retry", "task", name, "error", err)
		}
		failing = err != nil
	}
}

// tick samples counters, and closes the open batch if its minute is over or force is set.
func (r *Recorder) tick(force bool) (closed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, now := &r.mu.coverage, minuteOf(r.opts.Now())
	if c.From == 0 {
		return false
	}
	r.mu.replication.sample(r.opts.Collector, r.opts.Replication())
	if now == c.Until && !force {
		return false
	}
	if rows := r.opts.Collector.closeMinute(); len(rows) > 0 && !c.Off {
		r.mu.pending = append(r.mu.pending, &batch{ID: r.mu.openID, Minute: c.Until, Rows: rows})
	}
	r.opts.Collector.prune(r.opts.Catalog())
	if now < c.Until-1 {
		// The clock was set back, so recent traffic is recorded under other minutes.
		for m := now - suspicion; m <= now; m++ {
			c.lose(m)
		}
	}
	r.mu.openID, c.From, c.Until = rand.Uint64(), min(c.From, now), now
	r.trimLocked(now)
	return true
}

// trimLocked drops the oldest batches beyond the limits of the retry buffer.
func (r *Recorder) trimLocked(now minute) {
	bytes := 0
	for _, b := range r.mu.pending {
		bytes += b.size()
	}
	for len(r.mu.pending) > 0 {
		oldest := r.mu.pending[0]
		if oldest.Minute >= now-maxDelay && bytes <= maxPendingBytes {
			return
		}
		bytes -= oldest.size()
		r.mu.coverage.lose(oldest.Minute)
		r.mu.pending[0] = nil
		r.mu.pending = r.mu.pending[1:]
		r.mu.dropped++
	}
}

// Backlog returns how many minutes wait to be stored, and how many were dropped.
func (r *Recorder) Backlog() (pending, dropped int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(len(r.mu.pending)), r.mu.dropped
}

func (r *Recorder) snapshotCoverage() coverage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.coverage
}

// Flush stores everything so far, including the open minute. final says that the node will serve
// no more requests, so that readers need not suspect a crash.
func (r *Recorder) Flush(ctx context.Context, final bool) error {
	if r.opts.Store == nil || !r.tick(true) {
		return nil
	}
	r.mu.Lock()
	r.mu.coverage.Stopped = final
	own := r.mu.coverage
	r.mu.Unlock()
	if err := r.flush(ctx); err != nil || final {
		return err
	}
	own.Until++ // the open minute counts as ended
	return r.gauges.record(ctx, own)
}
