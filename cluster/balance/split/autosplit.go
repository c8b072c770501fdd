package split

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/balance/load"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

// DefaultPartitionBytes is the size above which a partition splits, as in DynamoDB.
const DefaultPartitionBytes = 10_000_000_000

// splitTimeout bounds the wait for one split. The split itself goes on.
const splitTimeout = 30 * time.Minute

// Config says when partitions split. The zero value means the defaults.
type Config struct {
	// PartitionBytes is the size of items and index entries above which a partition splits. Less
	// than 0 is never.
	PartitionBytes int64
	// NoLoadSplits turns off splits by load and by throttling. Hot keys are still reported.
	NoLoadSplits bool
	// Interval is the time between two polls of the nodes. The default is 5 s.
	Interval time.Duration
	// Sustain is how long saturation or throttling must last. The default is one minute.
	Sustain time.Duration
	// MinWrites is the rate below which no group counts as saturated. The default is 500 a second.
	MinWrites float64
}

func (c *Config) ensureDefaults() {
	c.PartitionBytes = cmp.Or(c.PartitionBytes, DefaultPartitionBytes)
	c.Interval = cmp.Or(c.Interval, 5*time.Second)
	c.Sustain = cmp.Or(c.Sustain, time.Minute)
	c.MinWrites = cmp.Or(c.MinWrites, 500)
}

// Tracker is the part of load.Tracker that this package uses.
type Tracker interface {
	Poll(ctx context.Context, s *catalog.State, sample map[cluster.NodeID][]cluster.GroupID) *load.Snapshot
	Reset()
}

// ControllerOptions configures a Controller.
type ControllerOptions struct {
	Config  Config
	Catalog Catalog
	Tracker Tracker
	// Quotas, if set, makes the splits wait that it would refuse.
	Quotas catalog.Quotas
	// Leads reports whether this node leads the catalog.
	Leads func() bool
	// Split splits a group and returns once the children are published. A nil key halves the data.
	Split  func(ctx context.Context, id cluster.GroupID, key []byte, reason catalog.SplitReason) (*catalog.Partition, error)
	Logger *slog.Logger
}

// Controller polls the nodes and starts splits.
type Controller struct {
	opts   ControllerOptions
	status atomic.Pointer[status.AutoSplit]

	mu      sync.Mutex
	history *history
	running map[cluster.GroupID]bool
}

// NewController returns a Controller.
func NewController(o ControllerOptions) *Controller {
	o.Config.ensureDefaults()
	return &Controller{opts: o, history: newHistory(o.Config), running: map[cluster.GroupID]bool{}}
}

// Status returns the findings of the latest poll. It is zero unless this node leads the catalog.
func (c *Controller) Status() status.AutoSplit {
	if s := c.status.Load(); s != nil {
		return *s
	}
	return status.AutoSplit{}
}

// Run polls and splits whenever this node leads the catalog, until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	var splits sync.WaitGroup
	defer splits.Wait()
	var sample map[cluster.NodeID][]cluster.GroupID
	var pause time.Duration
	leader.Loop{
		Leads:    c.opts.Leads,
		Schedule: loop.Pauses(ctx, func() time.Duration { return pause }),
		Reset: func() {
			c.reset()
			sample, pause = nil, min(c.opts.Config.Interval, time.Second)
		},
	}.Run(ctx, func(ctx context.Context) {
		d := c.plan(c.opts.Tracker.Poll(ctx, c.opts.Catalog.State(), sample))
		for _, next := range d.splits {
			splits.Go(func() { c.split(ctx, next) })
		}
		sample, pause = d.sample, c.opts.Config.Interval
	})
}

// reset forgets what this node learned as the leader.
func (c *Controller) reset() {
	if c.status.Swap(nil) == nil {
		return
	}
	c.opts.Tracker.Reset()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history = newHistory(c.opts.Config)
}

// plan decides what follows from a poll, and marks its splits as running.
func (c *Controller) plan(poll *load.Snapshot) decision {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The catalog is read under the lock, so a split that is no longer running shows as published.
	in := c.history.observe(c.opts.Catalog.State(), poll)
	in.running, in.quotas = c.running, c.opts.Quotas
	d := decide(in)
	for _, s := range d.splits {
		c.running[s.group] = true
	}
	for _, key := range c.history.record(d, poll.Time) {
		c.opts.Logger.Warn("a single key has most of a partition's load, which splits cannot spread",
			"table", key.Table, "group", key.Group, "key_hash", key.Hash, "reason", key.Reason, "isolated", key.Isolated)
	}
	hot := slices.SortedFunc(maps.Values(c.history.hot), func(a, b status.HotKey) int { return cmp.Compare(a.Group, b.Group) })
	c.status.Store(&status.AutoSplit{
		HotKeys: hot[:min(len(hot), maxReported)], HotKeyCount: len(hot),
		Oversized: d.oversized[:min(len(d.oversized), maxReported)], OversizedCount: len(d.oversized),
	})
	return d
}

func (c *Controller) split(ctx context.Context, s split) {
	attempt, cancel := context.WithTimeout(ctx, splitTimeout)
	defer cancel()
	_, err := c.opts.Split(attempt, s.group, s.key, s.reason)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, s.group)
	if err != nil && ctx.Err() == nil {
		backoff := c.history.fail(s.group, err, time.Now())
		c.opts.Logger.Warn("automatic split failed; will retry", "group", s.group, "reason", s.reason, "after", backoff, "error", err)
	}
}
