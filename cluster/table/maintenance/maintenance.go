// Package maintenance runs TTL expiry, index backfill and the other background work of the partitions that a
// node leads: applying table settings, removing and counting index entries, trimming stream and other records
// past their retention, emptying deleted tables, and resolving the locks of abandoned transactions. The
// tombstones of global tables are collected by package replication.
//
// A partition has a worker goroutine only while it has work. The worker gives each task one bounded
// step in turn and applies the catalog's current settings before every step, so no task delays a
// settings change or another task by more than a step. A task that waits for the node's budget is
// skipped. Lock resolution waits for other partitions and therefore runs beside the worker. Every step
// is idempotent, and a new leader continues from the partition's state, which includes the position
// of a backfill. A partition with nothing due gets no log entries.
package maintenance

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// pollInterval is how often partitions are checked, besides on catalog and leadership changes.
const pollInterval = 2 * time.Second

// maxElected is how many partitions may wait to be checked after an election. Beyond that, all are checked.
const maxElected = 256

// Group is this node's peer of a partition, as in package group.
type Group interface {
	IsLeader() bool
	AcceptsGrowth() bool
	OutOfSpace() bool
	Machine() *machine.Partition
	Propose(cmd []byte, done func(command.Result, error))
}

// Catalog is the node's view of the region's catalog.
type Catalog interface {
	State() *catalog.State
	Changed() <-chan struct{}
}

// Options connects a Scheduler to its node. AdmitBackfill, Expired, ExpiryLag and Budget may be nil.
type Options struct {
	Catalog Catalog
	// Group returns the node's peer of a partition, if it has one.
	Group func(cluster.GroupID) (Group, bool)
	// Execute sends commands to the leaders of their partitions, on any node.
	Execute func(context.Context, []dispatch.Write) []dispatch.Outcome
	// ResolveLocks finishes transactions that their coordinators have abandoned.
	ResolveLocks func(context.Context, *catalog.Table, []layout.Lock, []machine.Unfinished) error
	// AdmitBackfill returns an error while a peer is not known to have all its items.
	AdmitBackfill func(*machine.Partition) error
	// Expired is told how many items of a table TTL has deleted.
	Expired func(table string, items int)
	// Passed returns the time up to which a table's items may expire, or why none may.
	Passed func(*catalog.Table) (t time.Time, whyNot string)
	// ExpiryLag returns how long a table keeps items after their TTL has passed.
	ExpiryLag func(table string) time.Duration
	// Now returns the region's time.
	Now func() (time.Time, error)
	// Budget paces the steps of all workers.
	Budget *background.Budget
	// CrossRegion says that a commit waits for other regions. Short steps would then be too slow.
	CrossRegion bool
	Logger      *slog.Logger
}

// Scheduler starts and owns the workers of one node. It is safe for concurrent use.
type Scheduler struct {
	opts    Options
	wake    chan struct{}
	elected chan cluster.GroupID
	tasks   sync.WaitGroup

	mu struct {
		sync.Mutex
		workers map[cluster.GroupID]*worker
		// applied is the settings epoch that ApplySettings last confirmed for each partition.
		applied map[cluster.GroupID]uint64
	}
}

// New returns a Scheduler. Background work starts with Run.
func New(o Options) *Scheduler {
	s := &Scheduler{opts: o, wake: make(chan struct{}, 1), elected: make(chan cluster.GroupID, maxElected)}
	s.mu.workers = map[cluster.GroupID]*worker{}
	s.mu.applied = map[cluster.GroupID]uint64{}
	return s
}

// Wake requests an immediate check of all partitions. It does not block.
func (s *Scheduler) Wake() { loop.Signal(s.wake) }

// Elected requests an immediate check of a partition that this node has begun to lead. It does not block.
func (s *Scheduler) Elected(id cluster.GroupID) {
	select {
	case s.elected <- id:
	default:
		s.Wake()
	}
}

// Run schedules work until ctx ends, then waits for the workers.
func (s *Scheduler) Run(ctx context.Context) {
	defer s.tasks.Wait()
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	changed, seen := s.opts.Catalog.Changed(), s.opts.Catalog.State()
	s.poll(ctx, 0)
	for {
		var spread time.Duration
		before := seen
		select {
		case id := <-s.elected:
			s.pollOne(ctx, id)
			continue
		case <-changed:
		case <-s.wake:
			seen = nil
		case <-ticker.C:
			if seen = nil; s.opts.Budget.Busy() {
				spread = pollInterval * 3 / 4
			}
		case <-ctx.Done():
			return
		}
		changed = s.opts.Catalog.Changed()
		state := s.opts.Catalog.State()
		if state != before { // a change must not wait, even if it comes with a tick
			spread = 0
		}
		changes := state.ChangesSince(seen).WithTablePartitions()
		if seen = state; changes.All {
			s.poll(ctx, spread)
		}
		for _, id := range changes.Groups {
			s.pollOne(ctx, id)
		}
	}
}

// pollOne checks one partition. One that the catalog does not list yet is checked when it changes.
func (s *Scheduler) pollOne(ctx context.Context, id cluster.GroupID) {
	state := s.opts.Catalog.State()
	p := state.Groups[id]
	if p == nil {
		return
	}
	table := state.TableOf(p.TableID)
	if g, ok := s.opts.Group(id); ok && table != nil && g.IsLeader() {
		s.schedule(ctx, state, table, id, g, 0)
	}
}

// poll reads only memory, so a slow partition cannot delay the others. The workers begin at different
// times within spread, so that clients do not wait for the first steps of all.
func (s *Scheduler) poll(ctx context.Context, spread time.Duration) {
	state := s.opts.Catalog.State()
	for table := range state.AllTables {
		for _, p := range table.AllPartitions() {
			if g, ok := s.opts.Group(p.Group); ok && g.IsLeader() {
				s.schedule(ctx, state, table, p.Group, g, loop.Phase(uint64(p.Group), spread))
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.mu.workers, func(id cluster.GroupID, w *worker) bool {
		return !w.running && !w.resolving && (state.Groups[id] == nil || !w.group.IsLeader())
	})
	maps.DeleteFunc(s.mu.applied, func(id cluster.GroupID, _ uint64) bool { return state.Groups[id] == nil })
}

func (s *Scheduler) schedule(ctx context.Context, state *catalog.State, table *catalog.Table, id cluster.GroupID, g Group, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.mu.workers[id]
	if w == nil || w.group != g {
		w = &worker{opts: &s.opts, id: id, group: g, table: table}
		s.mu.workers[id] = w
	}
	if !w.resolving && (state.Past[table.ID] == nil || table.Held()) && g.Machine().Locked() && !g.Machine().Retired() {
		w.resolving = true
		s.tasks.Go(func() {
			s.report(ctx, "lock resolution failed, will retry", id, s.resolveLocks(ctx, table, g))
			s.mu.Lock()
			defer s.mu.Unlock()
			w.resolving = false
		})
	}
	if w.running {
		w.rerun = true
		loop.Signal(w.hurry)
	} else if w.refresh(state) && w.mayHaveWork() {
		hurry := make(chan struct{}, 1)
		w.running, w.hurry = true, hurry
		s.tasks.Go(func() {
			if delay > 0 {
				loop.Wait(ctx, delay, hurry)
			}
			s.work(ctx, w)
		})
	}
}

func (s *Scheduler) work(ctx context.Context, w *worker) {
	for again := true; again; {
		s.report(ctx, "partition maintenance failed, will retry", w.id, w.run(ctx))
		s.mu.Lock()
		again = w.rerun
		w.running, w.rerun = again, false
		s.mu.Unlock()
	}
}

func (s *Scheduler) report(ctx context.Context, message string, id cluster.GroupID, err error) {
	// After a change of leader or a split, another worker continues.
	if kind := storage.KindOf(err); err != nil && ctx.Err() == nil && kind != storage.NotLeader && kind != storage.WrongPartition {
		s.opts.Logger.Info(message, "group", id, "error", err)
	}
}

// resolveLocks ends timed-out transactions, whose items would otherwise stay locked until a
// request meets them.
func (s *Scheduler) resolveLocks(ctx context.Context, table *catalog.Table, g Group) error {
	now, err := s.opts.Now()
	if err != nil {
		return err
	}
	before := now.UnixMilli() - machine.LockTimeout
	if table.Status == catalog.Deleting {
		before = math.MaxInt64 // the deletion waits for all of them
	}
	held, decided, err := g.Machine().Abandoned(before)
	if err != nil {
		return err
	}
	return s.opts.ResolveLocks(ctx, table, held, decided)
}

// BackfillRemaining estimates how many items a partition that this node leads has yet to backfill.
func (s *Scheduler) BackfillRemaining(m *layout.Meta) int64 {
	if m.Settings == nil || m.Settings.Backfilled {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	done := int64(m.Settings.Backfill.Items)
	if w := s.mu.workers[cluster.GroupID(m.Group)]; w != nil {
		done = max(done, w.backfilled.Load())
	}
	return max(0, m.Items-done)
}
