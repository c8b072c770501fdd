package globaltable

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// fakeRegion is a region with an in-memory catalog and synchronous dependencies.
type fakeRegion struct {
	name    string
	state   *catalog.State
	manager *Manager
	world   *fakeRegions
	// cut makes Leave requests fail.
	cut bool
	// newest is the current catalog if the local copy is stale, otherwise nil. It cannot be
	// fetched while deaf is set.
	newest *catalog.State
	deaf   bool
	// stalled is why this region's senders make no progress, or "".
	stalled string
	// senders, if set, replaces the progress that this region's senders report.
	senders func() []Progress
}

// fakeRegions is a set of connected regions.
type fakeRegions struct {
	byName map[string]*fakeRegion
	names  []string
	now    time.Time
}

func newFakeRegions(names ...string) *fakeRegions {
	ps := &fakeRegions{byName: map[string]*fakeRegion{}, names: names, now: time.UnixMilli(1_800_000_000_000)}
	for _, name := range names {
		p := &fakeRegion{name: name, world: ps, state: &catalog.State{
			Revision: 1, Region: catalog.Region{Level: command.NewestVersion}, Tables: map[string]*catalog.Table{},
		}}
		p.manager = newManager(Options{
			Self:    name,
			Remotes: slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name }),
			Catalog: p, Tables: p,
			Link:        func(region string) Link { return directLink{from: name, to: ps.byName[region]} },
			Coordinator: func() bool { return true },
			Progress:    p.progress,
			Now:         func() time.Time { return ps.now },
		})
		ps.byName[name] = p
	}
	return ps
}

// setTables replaces Options.Tables, and keeps the manager's state.
func (p *fakeRegion) setTables(tables Tables) {
	p.manager.options.Tables, p.manager.updater.tables = tables, tables
}

func (p *fakeRegion) State() *catalog.State    { return p.state }
func (p *fakeRegion) Changed() <-chan struct{} { return nil }

func (p *fakeRegion) Refresh(context.Context) error {
	if p.deaf {
		return storage.Errorf(storage.Unavailable, "nobody leads the catalog")
	}
	if p.newest != nil {
		p.state, p.newest = p.newest, nil
	}
	return nil
}

func (p *fakeRegion) CreateTable(_ context.Context, s schema.Table, g *catalog.Global) (*catalog.Table, error) {
	if _, ok := p.state.Tables[s.Name]; ok {
		return nil, storage.Errorf(storage.ResourceInUse, "Table already exists: %s", s.Name)
	}
	s.ID, s.CreatedMillis = fmt.Sprintf("%s-%d", p.name, p.state.Revision), p.world.now.UnixMilli()
	t := &catalog.Table{Table: s, Status: catalog.Creating, Global: g, Partial: g != nil, Partitions: []*catalog.Partition{{Group: 2}}}
	p.put(t)
	return t, nil
}

func (*fakeRegion) TableBytes(*catalog.Table) int64 { return 0 }

func (p *fakeRegion) CreateReplica(ctx context.Context, s schema.Table, g *catalog.Global, _ int, _ int64) (*catalog.Table, error) {
	return p.CreateTable(ctx, s, g)
}

func (p *fakeRegion) UpdateTable(_ context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	old, ok := p.state.Tables[name]
	if !ok {
		return nil, storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
	}
	t := *old
	t.Global = old.Global.Clone()
	if err := change(&t); err != nil {
		return nil, err
	}
	p.put(&t)
	return &t, nil
}

func (p *fakeRegion) put(t *catalog.Table) {
	t.Partial = t.Partial && t.Status == catalog.Creating
	t.Merge = t.TaggedMerge()
	next := &catalog.State{Revision: p.state.Revision + 1, Region: p.state.Region, Remotes: p.state.Remotes, Tables: map[string]*catalog.Table{t.Name: t}}
	for name, other := range p.state.Tables {
		if name != t.Name {
			next.Tables[name] = other
		}
	}
	p.state = next
}

// jobs simulates a node's table jobs.
func (p *fakeRegion) jobs() {
	for _, t := range p.state.Tables {
		switch {
		case t.Status == catalog.Deleting:
			p.state = &catalog.State{Revision: p.state.Revision + 1, Region: p.state.Region, Tables: map[string]*catalog.Table{}}
		case t.Status != catalog.Active && t.Global.Settled(p.name):
			_, _ = p.UpdateTable(context.Background(), t.Name, func(t *catalog.Table) error {
				t.Status = catalog.Active
				return nil
			})
		}
	}
}

func (p *fakeRegion) table() *catalog.Table { return p.state.Tables["orders"] }

// progress says that all senders are done, unless they are stalled.
func (p *fakeRegion) progress(_ context.Context, globalID, remote string) ([]Progress, error) {
	if p.senders != nil {
		return p.senders(), nil
	}
	if globalID == StalledTables && p.stalled != "" {
		return []Progress{{Status: sender.Status{TableID: p.table().Global.ID, Trouble: p.stalled, Pending: 1}}}, nil
	}
	t, ok := p.manager.Table(globalID)
	if !ok {
		return nil, nil
	}
	return []Progress{{Status: sender.Status{
		Group: uint64(cluster.GroupID(2)), Joined: t.Global.Members[remote].Version, Registered: true, CaughtUp: p.stalled == "",
		Set: t.Global.ReplicaSetID(), Phase: sender.Feed,
	}, Fenced: t.Global.Members[p.name].Drain.Started}}, nil
}

// directLink is a link that calls the other region directly.
type directLink struct {
	from string
	to   *fakeRegion
}

func (c directLink) Leave(ctx context.Context, globalID string, dryRun bool) (link.Consent, error) {
	if c.to.cut {
		return link.NoResponse, storage.Errorf(storage.Unavailable, "region %s cannot be reached", c.to.name)
	}
	return c.to.manager.GiveUp(ctx, c.from, globalID, dryRun)
}

func (c directLink) Up() bool                 { return !c.to.cut }
func (c directLink) Err() error               { return nil }
func (c directLink) Refused() bool            { return false }
func (c directLink) Reached() <-chan struct{} { return nil }
func (c directLink) Exchange(ctx context.Context, tables []byte) ([]byte, error) {
	return c.to.manager.Exchange(ctx, c.from, tables)
}
func (c directLink) Inquire(ctx context.Context, table string) (link.Presence, error) {
	return c.to.manager.Inquire(ctx, table)
}

func (ps *fakeRegions) exchange(a, b string) error {
	return ps.byName[a].manager.exchange(context.Background(), b, directLink{from: a, to: ps.byName[b]})
}

// settle runs all pending work.
func (ps *fakeRegions) settle(t interface{ Fatal(...any) }) {
	for range 12 {
		ps.now = ps.now.Add(time.Second)
		for _, a := range ps.names {
			ps.byName[a].manager.round(context.Background())
			ps.byName[a].jobs()
			for _, b := range ps.names {
				if a == b {
					continue
				}
				if err := ps.exchange(a, b); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// id is the key of the table.
var id = schema.KeyAttribute{Name: "id", Kind: item.S}

// createTable creates a table in a region.
func (ps *fakeRegions) createTable(region string) {
	p := ps.byName[region]
	_, _ = p.CreateTable(context.Background(), schema.Table{
		Name: "orders", BillingMode: "PAY_PER_REQUEST", Partition: id, Attributes: []schema.KeyAttribute{id},
	}, nil)
	p.jobs()
}

// replicated creates a global table in the given regions.
func replicated(t *testing.T, names ...string) *fakeRegions {
	ps := newFakeRegions(names...)
	ps.createTable(names[0])
	for _, name := range names[1:] {
		if err := ps.byName[names[0]].manager.AddReplica(context.Background(), "orders", name, schema.Overrides{}); err != nil {
			t.Fatal(err)
		}
		ps.settle(t)
	}
	return ps
}
