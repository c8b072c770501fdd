package split

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// pollInterval is how often groups are checked, besides on catalog and leadership changes.
	pollInterval = 2 * time.Second
	// retryInterval is the pause after a failed step.
	retryInterval = 200 * time.Millisecond
	// stepTimeout bounds a proposal, a catalog update or a request to another node.
	stepTimeout = 10 * time.Second
)

// Options connects a Splitter to its node.
type Options struct {
	Catalog   Catalog
	Host      Host
	Transport rpc.Caller
	// Quotas, if set, may refuse a split.
	Quotas catalog.Quotas
	// Now returns the region's time.
	Now    func() (time.Time, error)
	Budget *background.Budget
	// WALWritten returns how much the node has written to its WAL, in multiples of the WAL's budget.
	WALWritten func() float64
	// Go starts a goroutine that the node cancels and waits for when it closes.
	Go     func(func(context.Context))
	Events cluster.EventFunc
	Logger *slog.Logger
}

// The outcomes of a split.
const (
	Published = "published"
	Canceled  = "canceled"
)

// Outcome is why a split began and how it ended.
type Outcome struct {
	Reason  catalog.SplitReason
	Outcome string
}

// Stats counts the splits that a node has ended as the parent's leader.
type Stats struct {
	Outcomes map[Outcome]uint64
	// A pause lasts from the proposal of the commit until both children have committed an entry.
	Pauses               uint64
	PauseTotal, PauseMax time.Duration
}

// Splitter carries out the splits of the groups that a node leads. It is safe for concurrent use.
type Splitter struct {
	opts    Options
	wake    chan struct{}
	workers loop.Workers[cluster.GroupID, struct{}]

	mu struct {
		sync.Mutex
		stats Stats
	}
}

// New returns a Splitter. Background work starts with Run.
func New(o Options) *Splitter {
	s := &Splitter{opts: o, wake: make(chan struct{}, 1)}
	s.mu.stats.Outcomes = map[Outcome]uint64{}
	return s
}

// Wake requests an immediate check of all groups. It does not block.
func (s *Splitter) Wake() { loop.Signal(s.wake) }

// Stats returns the counters since New.
func (s *Splitter) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := s.mu.stats
	stats.Outcomes = maps.Clone(stats.Outcomes)
	return stats
}

func (s *Splitter) count(split *catalog.Split, outcome string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stats.Outcomes[Outcome{split.Reason, outcome}]++
}

func (s *Splitter) countPause(pause time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stats.Pauses++
	s.mu.stats.PauseTotal += pause
	s.mu.stats.PauseMax = max(s.mu.stats.PauseMax, pause)
}

// Run works until ctx ends, then waits for its workers.
func (s *Splitter) Run(ctx context.Context) {
	defer s.workers.Wait()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for seen := (*catalog.State)(nil); ; {
		changed, state := s.opts.Catalog.Changed(), s.opts.Catalog.State()
		for _, g := range catalog.AffectedPeers(state.ChangesSince(seen).WithTablePartitions(), s.opts.Host.Groups, s.opts.Host.Group) {
			if s.nextStep(g) != nil {
				s.workers.Start(ctx, g.ID(), struct{}{}, func(ctx context.Context) { s.work(ctx, g) })
			}
		}
		seen = nil
		select {
		case <-changed:
			seen = state
		case <-s.wake:
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// work takes steps until none is left or one fails. The next poll retries.
func (s *Splitter) work(ctx context.Context, g *group.Group) {
	for step := s.nextStep(g); step != nil && ctx.Err() == nil; step = s.nextStep(g) {
		err := step(ctx)
		if err == nil {
			continue
		}
		if ctx.Err() == nil && storage.KindOf(err) != storage.NotLeader {
			s.opts.Logger.Info("a step of a split failed, will retry", "group", g.ID(), "error", err)
			loop.Sleep(ctx, retryInterval)
		}
		return
	}
}

// nextStep compares a group's record with its state, and returns what its leader must do, or nil.
// Nothing else is remembered, so a new leader resumes at the same point.
func (s *Splitter) nextStep(g *group.Group) func(context.Context) error {
	state := s.opts.Catalog.State()
	p := state.Groups[g.ID()]
	if p == nil || !g.IsLeader() {
		return nil
	}
	m := g.Machine().Meta()
	if m.Split == nil && p.Split == nil {
		return nil
	}
	run := &run{Splitter: s, group: g, parent: p}
	switch {
	case p.Split == nil, m.Retired() && m.Split.Left != uint64(p.Split.Left):
		return run.repairIntent
	case !m.Retired() && (p.Splitting() || repeatable(state, p)):
		return run.commitOrCancel
	case !m.Retired():
		return nil
	case p.Splitting():
		return run.publish
	case s.expired(state, p, g):
		return run.deleteRetired
	}
	return nil
}

// run is one step of a split at the parent's leader.
type run struct {
	*Splitter
	group  *group.Group
	parent *catalog.Partition
	// counted is the commit of a complete count, which later attempts reuse, or nil.
	counted *command.SplitRequest
}

func (r *run) update(ctx context.Context, change func(*catalog.Txn) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return r.opts.Catalog.Update(ctx, change)
}

// endIntent publishes or removes the intent, and reports whether it was still there. After a restart,
// the local catalog may show one that ended long ago.
func (r *run) endIntent(ctx context.Context, end func(*catalog.Txn)) (ended bool, err error) {
	err = r.update(ctx, func(t *catalog.Txn) error {
		end(t)
		ended = t.WrittenPartition(r.parent.Group) != nil
		return nil
	})
	return ended && err == nil, err
}
