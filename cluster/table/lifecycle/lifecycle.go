// Package lifecycle creates, updates, activates and deletes tables in the catalog, and so takes a table
// from CREATING to ACTIVE. Work inside partitions, such as TTL and backfill, is in package maintenance.
package lifecycle

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/storage"
)

// Options configures a Manager.
type Options struct {
	Region string
	// MultiRegion is set in a multi-region cluster of strong tables.
	MultiRegion bool
	// Throttling is the mode of new tables. Each region throttles a strong table by its own record,
	// so a multi-region cluster ignores it.
	Throttling catalog.ThrottlingMode
	Identity   *datadir.Identity
	Catalog    Catalog
	Dispatcher Dispatcher
	Router     Router
	Vectors    Vectors
	Clock      Clock
	Topology   Topology
	Logger     *slog.Logger
	// Hold, if set, keeps a table that is ready from becoming ACTIVE while it returns true.
	Hold func(*catalog.Table) bool
	// Quotas, if set, may refuse a new table.
	Quotas catalog.Quotas
	// HashSeed, unless it is zero, replaces the random hash seed of new tables.
	HashSeed [16]byte
	// MaxDeleted, unless it is 0, is how many deleted tables keep their stream records and trigger backlogs.
	MaxDeleted int
}

// Manager changes table records. Advance and DropExpiredStreams must be called from one goroutine.
type Manager struct {
	opts Options
	// dropping holds the blocked deletions, by table ID.
	dropping map[string]blockedDrop
	// heldSince records since when it has waited for the backup of a region.
	heldSince map[string]time.Time
	// probes has the last probe of each deleted table that was kept after one.
	probes map[string]probe
}

// New returns a Manager.
func New(o Options) *Manager {
	o.Quotas = cmp.Or[catalog.Quotas](o.Quotas, catalog.NoQuotas{})
	return &Manager{opts: o, dropping: map[string]blockedDrop{}, heldSince: map[string]time.Time{}, probes: map[string]probe{}}
}

// Create adds a table in status CREATING, and generates a missing id, creation time or hash seed. A
// table stored in a multi-region cluster gets no partitions here. In that cluster, it gets partitions
// like those of the record, if the record has any.
func (tm *Manager) Create(ctx context.Context, record *catalog.Table) (*catalog.Table, error) {
	if record.Loading != nil {
		return tm.CreateAtLeast(ctx, record, record.Loading.MinPartitions)
	}
	return tm.CreateAtLeast(ctx, record, 1)
}

// CreateAtLeast is Create with a minimum number of partitions.
func (tm *Manager) CreateAtLeast(ctx context.Context, record *catalog.Table, partitions int) (*catalog.Table, error) {
	table := &record.Table
	if table.ID == "" {
		table.ID = uuid.NewString()
	}
	if table.CreatedMillis == 0 {
		now, err := tm.opts.Clock.Now()
		if err != nil {
			return nil, fmt.Errorf("create table %s: %w", table.Name, err)
		}
		table.CreatedMillis = now.UnixMilli()
	}
	if table.HashSeed = cmp.Or(table.HashSeed, tm.opts.HashSeed); table.HashSeed == [16]byte{} {
		if _, err := rand.Read(table.HashSeed[:]); err != nil {
			return nil, fmt.Errorf("create table %s: hash seed: %w", table.Name, err)
		}
	}
	tm.awaitBootstrap(ctx)
	record.Status = catalog.Creating
	if !tm.opts.MultiRegion && tm.opts.Throttling != catalog.ThrottlingOff {
		record.Throttling = tm.opts.Throttling
	}
	err := tm.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		if _, ok := t.Table(table.Name); ok {
			return storage.Errorf(storage.ResourceInUse, "Table already exists: %s", table.Name)
		}
		startReplicaStream(record)
		followMergeTags(t.State(), record, 0)
		if err := tm.opts.Topology.RequireRegions(t.State()); err != nil {
			return err
		}
		t.PutTable(record)
		if tm.opts.MultiRegion && len(record.Partitions) > 0 {
			return tm.opts.Topology.AddPartitionsLike(t, table.ID, record.Partitions)
		}
		if !record.InStrongCluster(tm.opts.Region) {
			full := tm.opts.Topology.AddAtLeast(t, table.ID, partitions)
			return cmp.Or(tm.opts.Quotas.AdmitTable(t.State(), record, t.WrittenPartitions(table.ID)), full)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return record, nil
}

// Update changes a table's record and returns it as changed.
func (tm *Manager) Update(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	var changed *catalog.Table
	err := tm.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		table, ok := t.Table(name)
		if !ok {
			return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
		}
		epoch := table.Epoch
		if err := change(table); err != nil {
			return err
		}
		startReplicaStream(table)
		followMergeTags(t.State(), table, epoch)
		t.PutTable(table)
		changed = table
		return nil
	})
	return changed, err
}

// Advance activates or deletes a table, if its status calls for that and its partitions are ready.
func (tm *Manager) Advance(ctx context.Context, table *catalog.Table) error {
	switch table.Status {
	case catalog.Creating, catalog.Updating:
		// Probes cannot tell a retired parent from its children. The splitter cancels a split that
		// holds up an update.
		if table.Loading != nil || table.Splitting() {
			return nil
		}
		if table.InStrongCluster(tm.opts.Region) || table.Parting || !table.Global.Settled(tm.opts.Region) || !tm.hasLeaders(ctx, table) || !tm.configured(ctx, table) {
			return nil
		}
		if !tm.sendSettings(ctx, table) {
			return nil
		}
		if !tm.vectorsBuilt(ctx, table) {
			return tm.noteConfigured(ctx, table)
		}
		if tm.opts.Hold != nil && tm.opts.Hold(table) {
			return nil
		}
		_, err := tm.Update(ctx, table.Name, func(t *catalog.Table) error {
			if t.ID == table.ID && t.Epoch == table.Epoch && !t.Parting && t.Global.Settled(tm.opts.Region) && !t.InStrongCluster(tm.opts.Region) &&
				(t.Status == catalog.Creating || t.Status == catalog.Updating) {
				t.Status, t.ConfiguredEpoch = catalog.Active, 0
				t.Indexes = slices.Clone(t.Indexes)
				for i := range t.Indexes {
					t.Indexes[i].Building = false
				}
				t.VectorIndexes = slices.Clone(t.VectorIndexes)
				for i := range t.VectorIndexes {
					t.VectorIndexes[i].Building = false
				}
			}
			return nil
		})
		return err
	case catalog.Deleting:
		return tm.drop(ctx, table)
	}
	return nil
}

// bootstrapTimeout bounds the wait of Create for a new region.
const bootstrapTimeout = 10 * time.Second

// awaitBootstrap waits for the initial members to register. A table created earlier would keep the
// partition count of a smaller region.
func (tm *Manager) awaitBootstrap(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	_, _ = tm.opts.Catalog.Await(ctx, tm.opts.Identity.BootstrapComplete)
}
