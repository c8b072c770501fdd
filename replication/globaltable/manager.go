// Package globaltable keeps the replica sets of global tables: which regions
// have a table, and the way of a region in and out.
//
// A replica set is data that converges. Each region keeps its view in its own
// catalog, in the record of the table; regions exchange views and merge them,
// member by member. A region that finds itself invited creates the table, one
// that finds itself removed deletes it, and both say so in their own view. All
// of it is driven by the records alone, on whichever node leads the catalog at
// the time, so that it goes on after any crash.
//
// A member that joins is CREATING until every active member has shipped it
// everything; each says so by adding itself to the Sources of the new member,
// which then makes itself ACTIVE. A member that is deleted first drains: it stops
// accepting writes and hands them over (drain.go). It is DELETING until
// its table is gone. A table that may not be deleted, because it is protected or
// because its region was given up for lost, becomes a table of its own instead.
//
// The package does not know how states are shipped; it asks how far that is.
package globaltable

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Catalog is this region's catalog, as this node follows it.
type Catalog interface {
	State() *catalog.State
	Changed() <-chan struct{}
	// Refresh waits until State is as new as the region's catalog is now.
	Refresh(ctx context.Context) error
}

var _ Catalog = (*catalog.Catalog)(nil)

// Tables changes the tables of this region. In production it is the node.
type Tables interface {
	// TableBytes estimates the size of a table's items and index entries.
	TableBytes(t *catalog.Table) int64
	// CreateReplica enters a table that begins with a replica set, pre-split to fit a source with the given partitions and bytes.
	CreateReplica(ctx context.Context, table schema.Table, global *catalog.Global, partitions int, bytes int64) (*catalog.Table, error)
	// UpdateTable changes a table's record. An error of change is returned as
	// it is, and nothing is changed.
	UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error)
}

// Link asks another region. In production it is a link.Link.
type Link interface {
	Up() bool
	// Err says why the link is down, and Refused whether that is because the other region refuses it.
	Err() error
	Refused() bool
	Reached() <-chan struct{}
	Exchange(ctx context.Context, tables []byte) ([]byte, error)
	Inquire(ctx context.Context, table string) (link.Presence, error)
	Leave(ctx context.Context, globalID string, dryRun bool) (link.Consent, error)
}

var _ Link = (*link.Link)(nil)

// Options says what a Manager stands on.
type Options struct {
	// Self is this region, Remotes all others.
	Self    string
	Remotes []string
	Catalog Catalog
	Tables  Tables
	// LinkedRegions, if set, replaces Remotes. Its result is sorted, and may change with the catalog.
	LinkedRegions func() []string
	// Link finds the link to a remote region.
	Link func(region string) Link
	// Coordinator reports whether this node is the one of its region that does
	// the jobs now: the leader of the catalog.
	Coordinator func() bool
	// Progress asks all nodes of the region how far their senders for a global
	// table toward a remote region are.
	Progress func(ctx context.Context, globalID, remote string) ([]Progress, error)
	// CheckTime, if set, says why a region's time keeps it from getting a new replica.
	CheckTime func(ctx context.Context, region string) error
	// QuotaRefusal, if set, says why this region has no quota left for a new replica of a table, or is empty.
	QuotaRefusal func(table string) string
	// DeletionsApplied, if set, reports whether a replica that MayHaveMissedDeletions has caught up on them.
	DeletionsApplied func(*catalog.Table) bool
	// TurnEvery is how often at the most a region with deletions to forget begins a turn.
	// Default 5 minutes.
	TurnEvery time.Duration
	// Now is the wall clock. Default time.Now.
	Now func() time.Time
	// Logger hears of joins and leaves. Default: none.
	Logger *slog.Logger
}

// Manager keeps the replica sets of one region's tables. Every node has one.
// It is safe for concurrent use.
type Manager struct {
	options Options
	cancel  context.CancelFunc
	tasks   sync.WaitGroup

	// The parts. Each depends only on parts above it, and none on the Manager.
	local     *localRegion
	peers     *peers
	progress  senderProgress
	tags      *tagSync
	vectors   *vectorSync
	scaling   *scalingSync
	updater   *updater
	removals  *removalTimer
	gc        *gcRounds
	drains    *drainer
	backfills *backfiller
	ttl       *ttlTracker
	mergeTags *mergeTagActivator
	reports   *reporter

	// looked is when syncSettings last looked, and at what.
	looked struct {
		state *catalog.State
		at    time.Time
		// warned is when it last logged protection that it cannot publish.
		warned time.Time
	}

	// peers, removals and gc share this mutex: it also guards the maps in their mu fields.
	mu struct {
		sync.Mutex
		// heard is, by global table, the version of this region's own
		// membership that some other present member is known to know.
		heard map[string]hlc.Version
	}
}

// Start begins to exchange views and to do the jobs. The caller must Close the
// manager.
func Start(o Options) *Manager {
	m := newManager(o)
	ctx, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	m.tasks.Go(func() { m.exchangeWithAll(ctx) })
	m.tasks.Go(func() { m.work(ctx) })
	m.tasks.Go(func() { m.reports.publishReports(ctx) })
	return m
}

func newManager(o Options) *Manager {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.TurnEvery == 0 {
		o.TurnEvery = defaultRoundInterval
	}
	o.Remotes = slices.Sorted(slices.Values(o.Remotes))
	m := &Manager{options: o}
	m.mu.heard = map[string]hlc.Version{}

	m.local = &localRegion{self: o.Self, catalog: o.Catalog, now: o.Now}
	m.peers = newPeers(m.local, o.Remotes, o.LinkedRegions, o.Link, &m.mu.Mutex)
	m.progress = o.Progress
	m.tags = &tagSync{local: m.local, peers: m.peers}
	m.vectors = &vectorSync{local: m.local, logger: o.Logger}
	m.scaling = &scalingSync{local: m.local}
	m.updater = &updater{local: m.local, tables: o.Tables, tags: m.tags, vectors: m.vectors, scaling: m.scaling, logger: o.Logger}
	m.removals = newRemovalTimer(o.Now, &m.mu.Mutex)
	m.gc = newGCRounds(m.local, m.updater, m.progress, o.TurnEvery, &m.mu.Mutex)
	m.drains = &drainer{local: m.local, peers: m.peers, updater: m.updater, progress: m.progress, logger: o.Logger, removals: m.removals}
	m.backfills = &backfiller{local: m.local, peers: m.peers, updater: m.updater, progress: m.progress, logger: o.Logger, drains: m.drains}
	m.backfills.deletionsApplied = o.DeletionsApplied
	m.ttl = &ttlTracker{local: m.local, updater: m.updater, progress: m.progress, logger: o.Logger}
	m.mergeTags = &mergeTagActivator{tags: m.tags, updater: m.updater, logger: o.Logger}
	m.reports = &reporter{local: m.local, peers: m.peers, updater: m.updater, progress: m.progress, coordinator: o.Coordinator, logger: o.Logger}
	return m
}

// Close stops the manager and waits for it. Links must be open until then.
func (m *Manager) Close() {
	m.cancel()
	m.tasks.Wait()
}

// Linked reports whether a region is one that this one is to have links to.
func (m *Manager) Linked(region string) bool {
	return m.peers.linked(region)
}

// Table finds this region's table of a global table.
func (m *Manager) Table(globalID string) (*catalog.Table, bool) {
	return m.local.table(globalID)
}

// UpdateTable changes a table's record, as Tables does, for a client. What changes of the
// settings that all regions share, they hear of.
func (m *Manager) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	return m.updater.updateTable(ctx, name, change)
}
