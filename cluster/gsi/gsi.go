// Package gsi moves global secondary indexes into hidden tables with partitions of their own, and
// keeps them up to date.
//
// The leader of each partition of a base table turns its change journal into index updates. The
// catalog's leader takes each index through the phases of catalog.IndexPhase. All progress is in the
// catalog and the partitions, so any node can resume it. The package does not serve queries: the
// router does. See docs/design/partitioned-indexes.md.
package gsi

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
)

const (
	// pollInterval is how often progress is checked if the catalog does not change.
	pollInterval = time.Second
	// requestTimeout bounds a change of the catalog, or a delivery.
	requestTimeout = 5 * time.Second
	// linger is how often a busy partition delivers. All do so together, so that their updates share the
	// index's Raft entries. It trades lag for batching.
	linger = 50 * time.Millisecond
	// commitInterval is how often a busy partition commits its cursor, which takes a Raft entry.
	commitInterval = time.Second
	// maxScans is how many partitions a node backfills at a time.
	maxScans = 2
	// fanOut is how many requests to other partitions a task has in flight.
	fanOut = 32
)

// Options configures a Service. All fields but Default and Tuning are required.
type Options struct {
	// Node is the process's member of its region.
	Node *node.Node
	Feed *feed.Runner
	// Default asks for partitioned indexes on tables without the tag. It takes effect once all
	// nodes of the region agree.
	Default bool
	// Delivered is told the age of the oldest change in each batch that reaches a serving index.
	Delivered func(lag time.Duration)
	Logger    *slog.Logger
	Tuning    Tuning
}

// Tuning lets tests migrate small tables. A zero field has its default.
type Tuning struct {
	// MinPartitions is the least number of partitions of a table whose GSIs move.
	MinPartitions int
	// ScanItems is the number of items in a step of the backfill.
	ScanItems int
}

// Service is one node's part in partitioned indexes. It is safe for concurrent use.
type Service struct {
	opts     Options
	node     *node.Node
	groups   groups
	scans    *semaphore.Weighted
	lags     lagTracker
	rebuilds atomic.Uint64
}

// New returns a Service whose deliveries start with o.Feed. Migrations start with Run.
func New(o Options) *Service {
	o.Tuning.MinPartitions = cmp.Or(o.Tuning.MinPartitions, MaxColocated+1)
	s := &Service{opts: o, node: o.Node, groups: nodeGroups{o.Node}, scans: semaphore.NewWeighted(maxScans)}
	o.Feed.Handle(consumerKind, feed.Handler{
		Open: s.openSink, Wanted: s.consumerWanted,
		Linger: linger, Aligned: true, Interval: time.Hour, BatchBytes: updateBytes, MemoryBytes: 64 * updateBytes,
	})
	return s
}

// Run starts and drives migrations whenever this node leads the catalog, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var migrations loop.Workers[string, struct{}]
	defer migrations.Wait()
	var state, planned *catalog.State
	leader.Loop{
		Leads:    s.node.LeadsCatalog,
		Schedule: loop.Wakeups(ctx, pollInterval, s.node.Catalog().Changed),
		EveryNode: func() {
			state = s.state()
			s.lags.expire()
			s.report(ctx, "failed to record this node's default for partitioned indexes; will retry", s.announce(ctx, state))
		},
	}.Run(ctx, func(ctx context.Context) {
		if state != planned {
			err := s.createIndexTables(ctx, state)
			s.report(ctx, "failed to create a partitioned index; will retry", err)
			if err == nil {
				planned = state
			}
		}
		for id := range state.IndexTables {
			migrations.Start(ctx, id, struct{}{}, (&migration{Service: s, id: id}).run)
		}
	})
}

// Rebuilds counts the indexes that this node has found damaged since it started.
func (s *Service) Rebuilds() uint64 { return s.rebuilds.Load() }

func (s *Service) state() *catalog.State { return s.node.Catalog().State() }

// journals addresses the region's own partitions of a table, even while it is converted to STRONG.
func (s *Service) journals(base *catalog.Table) *feed.Client {
	return s.opts.Feed.At(hosted.Located{Table: base, Node: s.node})
}

func (s *Service) update(ctx context.Context, change func(*catalog.Txn) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return s.node.Catalog().Update(ctx, change)
}

func (s *Service) report(ctx context.Context, message string, err error) {
	if err != nil && ctx.Err() == nil {
		s.opts.Logger.Info(message, "error", err)
	}
}
