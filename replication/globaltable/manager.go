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
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
	"github.com/roundtabledb/roundtable/storage/version"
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
	// CreateTable enters a table that begins with a replica set.
	CreateTable(ctx context.Context, table schema.Table, global *catalog.Global) (*catalog.Table, error)
	// UpdateTable changes a table's record. An error of change is returned as
	// it is, and nothing is changed.
	UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error)
}

// Link asks another region. In production it is a link.Link.
type Link interface {
	Up() bool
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

	// index is the global tables of one state of the catalog, by their ids.
	index atomic.Pointer[index]
	// ttlBarriers, by table ID, and dormantTags belong to the goroutine that runs the jobs.
	ttlBarriers map[string]ttlBarrier
	dormantTags map[dormantTag]bool
	// looked is when bringTogether last looked, and at what.
	looked struct {
		state *catalog.State
		at    time.Time
	}

	mu struct {
		sync.Mutex
		// heard is, by global table, the version of this region's own
		// membership that some other present member is known to know.
		heard map[string]version.Version
		// futureSince is when overdue first met each version that lies in the future.
		futureSince map[version.Version]time.Time
		// lastRound is when this node looked last whether a turn is due, by table.
		lastRound map[string]time.Time
		// lastChange has the tables with counters, by ID.
		lastChange map[string]lastChange
		// levels is the cluster version of each region at its last exchange.
		levels map[string]command.Level
		// failures has the tables that the last exchange could not merge, by region and name.
		failures map[string]map[string]tableFailure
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
	m.tasks.Go(func() { m.publishReports(ctx) })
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
	m.mu.heard = map[string]version.Version{}
	m.mu.futureSince = map[version.Version]time.Time{}
	m.mu.lastRound = map[string]time.Time{}
	m.mu.lastChange = map[string]lastChange{}
	m.mu.levels = map[string]command.Level{}
	m.mu.failures = map[string]map[string]tableFailure{}
	return m
}

// Close stops the manager and waits for it. Links must be open until then.
func (m *Manager) Close() {
	m.cancel()
	m.tasks.Wait()
}

// Linked reports whether a region is one that this one is to have links to.
func (m *Manager) Linked(region string) bool { return slices.Contains(m.remotes(), region) }

// index is the global tables of a state of the catalog.
type index struct {
	state  *catalog.State
	tables map[string]*catalog.Table
}

// Table finds this region's table of a global table.
func (m *Manager) Table(globalID string) (*catalog.Table, bool) {
	s := m.options.Catalog.State()
	at := m.index.Load()
	if at == nil || at.state != s {
		at = &index{state: s, tables: map[string]*catalog.Table{}}
		for _, t := range s.Tables {
			if t.Global != nil {
				at.tables[t.Global.ID] = t
			}
		}
		m.index.Store(at)
	}
	t, ok := at.tables[globalID]
	return t, ok
}

// UpdateTable changes a table's record, as Tables does, for a client. What changes of the
// settings that all regions share, they hear of.
func (m *Manager) UpdateTable(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	t, err := m.updateSettings(ctx, name, change, nil)
	unchecked, ok := errors.AsType[uncheckedError](err)
	if !ok {
		return t, err
	}
	if err := unchecked.check(ctx, unchecked.regions...); err != nil {
		return nil, err
	}
	t, err = m.updateSettings(ctx, name, change, unchecked.regions)
	if changed, ok := errors.AsType[uncheckedError](err); ok {
		return nil, changed.error
	}
	return t, err
}

// updateSettings is UpdateTable, given the regions that are known to support the change.
func (m *Manager) updateSettings(ctx context.Context, name string, change func(*catalog.Table) error, checked []string) (*catalog.Table, error) {
	return m.options.Tables.UpdateTable(ctx, name, func(t *catalog.Table) error {
		m.date(t)
		before := t.Clone()
		shown, implicit := t.ShownStream()
		if err := change(t); err != nil {
			return err
		}
		if t.Global != nil {
			fitIndexUnits(&t.Table)
			recordTargets(t.Global, m.options.Self, before.Scaling, t.Scaling, m.nextVersion(t))
			endScaledCapacity(before, t, m.options.Self, m.nextVersion(t))
		}
		if err := m.recordTags(before, t, checked); err != nil {
			return err
		}
		if err := m.recordVectorIndexes(before, t, checked); err != nil {
			return err
		}
		if err := m.admitScaling(before, t, checked); err != nil || t.Global == nil {
			return err
		}
		if open := t.OpenStream(); implicit && open != nil && *open == *shown {
			// Reading the implicit stream starts it. That must not override a client's choice elsewhere.
			seedSettings(t, m.options.Self)
		}
		now := m.options.Now()
		recordSettings(t, m.options.Self, now.UnixMilli())
		// If a deleted index determined the type of a key, the remaining ones now record that type.
		recordSettings(t, m.options.Self, now.UnixMilli())
		pruneDeletedIndexes(t.Global, t, now)
		return nil
	})
}

// date takes over into the replica set of a table what was changed of its settings. Nodes of
// earlier versions leave that to others.
func (m *Manager) date(t *catalog.Table) {
	if t.Global != nil {
		seedSettings(t, m.options.Self)
		recordSettings(t, m.options.Self, m.options.Now().UnixMilli())
		m.applyScaling(t)
		m.syncTags(t)
		m.syncVectorIndexes(t)
	}
}

// update changes the record of a table, if it is still the same table.
func (m *Manager) update(ctx context.Context, t *catalog.Table, change func(*catalog.Table) error) error {
	_, err := m.options.Tables.UpdateTable(ctx, t.Name, func(current *catalog.Table) error {
		if current.ID != t.ID || current.Global == nil {
			return errUnchanged
		}
		m.date(current) // or what others tell would hide it
		if err := change(current); err != nil {
			return err
		}
		m.applyScaling(current)
		m.syncTags(current)
		m.syncVectorIndexes(current)
		return nil
	})
	if errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}
