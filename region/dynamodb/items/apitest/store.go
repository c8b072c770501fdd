// Package apitest is a region of one process, one partition a table, for tests
// of the front door: real state machines on a real engine in memory, without
// Raft or network. Requests take the same evaluation path as in production.
package apitest

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Region is the region's name.
const Region = "eu-test-1"

// Store is the region. It is safe for concurrent use.
type Store struct {
	engine *engine.Engine

	mu     sync.Mutex
	tables map[string]*catalog.Table
	parts  map[string]*machine.Partition // by table id
	made   int
	// Fail, if set, decides the fate of a command before it is applied.
	Fail func(t *catalog.Table, cmd *command.Command) error
	// FailGet is Fail for reads.
	FailGet func(ctx context.Context, t *catalog.Table, key []byte) error
}

// New makes a region that ends with the test.
func New(t testing.TB) *Store {
	t.Helper()
	return open(t, engine.Options{InMemory: true})
}

// NewOnDisk is New with the items in files, once Checkpoint was called.
func NewOnDisk(t testing.TB) *Store {
	t.Helper()
	return open(t, engine.Options{Dir: t.TempDir(), MemoryBudget: 256 << 20})
}

// Checkpoint has the engine write everything out.
func (s *Store) Checkpoint() error { return s.engine.Checkpoint() }

func open(t testing.TB, o engine.Options) *Store {
	t.Helper()
	e, err := engine.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return &Store{engine: e, tables: map[string]*catalog.Table{}, parts: map[string]*machine.Partition{}}
}

// Lookup returns a table by name.
func (s *Store) Lookup(name string) (*catalog.Table, error) {
	if t, ok := s.Table(name); ok {
		return t, nil
	}
	return nil, storage.Errorf(storage.ResourceNotFound, "table %s not found", name)
}

// ServingItems returns nil, because Lookup needs no round trip.
func (*Store) ServingItems(string, string) *catalog.Table { return nil }

// RefreshTable does nothing, because Lookup is always current.
func (*Store) RefreshTable(*catalog.Table) error { return nil }

// RefillError returns nil, because nothing is replicated.
func (*Store) RefillError(*catalog.Table) error { return nil }

// SearchVectors fails, because there are no vector indexes.
func (*Store) SearchVectors(context.Context, *catalog.Table, router.VectorQuery) (router.VectorResult, error) {
	return router.VectorResult{}, storage.Validationf("This store cannot search vector indexes")
}

// Table is Lookup for those who do not ask why.
func (s *Store) Table(name string) (*catalog.Table, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t, ok := s.tables[name]
	return t, ok
}

// TableNames lists the tables.
func (s *Store) TableNames() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := make([]string, 0, len(s.tables))
	for name := range s.tables {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// CreateTable makes a table. What it returns is CREATING; the table is ACTIVE.
func (s *Store) CreateTable(_ context.Context, table schema.Table, global *catalog.Global) (*catalog.Table, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.tables[table.Name]; ok {
		return nil, storage.Errorf(storage.ResourceInUse, "Table already exists: %s", table.Name)
	}
	s.made++
	table.ID = fmt.Sprintf("00000000-0000-4000-8000-%012d", s.made)
	table.CreatedMillis = time.Now().UnixMilli()
	binary.BigEndian.PutUint64(table.HashSeed[:], uint64(s.made))
	part, err := machinetest.Create(s.engine, layout.Meta{Group: uint64(s.made), Table: table.ID}, Region)
	if err != nil {
		return nil, err
	}
	s.parts[table.ID] = part
	s.tables[table.Name] = &catalog.Table{Table: table, Status: catalog.Active, Global: global,
		Partitions: []*catalog.Partition{{Group: cluster.GroupID(s.made), TableID: table.ID}}}
	if err := s.configure(s.tables[table.Name]); err != nil {
		return nil, err
	}
	created := *s.tables[table.Name]
	created.Status = catalog.Creating
	return &created, nil
}

// UpdateTable changes a table. A table set to DELETING is gone at once, and one set to
// UPDATING is so in the answer only.
func (s *Store) UpdateTable(_ context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, ok := s.tables[name]
	if !ok {
		return nil, storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
	}
	t := *old
	if err := change(&t); err != nil {
		return nil, err
	}
	s.tables[name] = &t
	if t.Status == catalog.Deleting {
		delete(s.tables, name)
		return &t, nil
	}
	if t.Status == catalog.Updating {
		done := t
		done.Status = catalog.Active
		done.Indexes = slices.Clone(t.Indexes)
		for i := range done.Indexes {
			done.Indexes[i].Building = false
		}
		done.VectorIndexes = slices.Clone(t.VectorIndexes)
		for i := range done.VectorIndexes {
			done.VectorIndexes[i].Building = false
		}
		s.tables[name] = &done
	}
	return &t, s.configure(&t)
}

// configure gives a table's partition its settings, and has it take up what is there.
func (s *Store) configure(t *catalog.Table) error {
	settings, some := t.Settings()
	if !some {
		return nil
	}
	part := s.parts[t.ID]
	page, err := part.Page(machine.PageRequest{WithTombstones: true, MaxBytes: math.MaxInt})
	if err != nil {
		return err
	}
	cmds := [][]byte{(&command.Command{Kind: command.Configure, Settings: settings}).Append(nil)}
	for _, stored := range page.Stored {
		cmds = append(cmds, (&command.Command{Kind: command.Tend, Key: stored.Key}).Append(nil))
	}
	settings.Backfilled = true
	cmds = append(cmds, (&command.Command{Kind: command.Configure, Settings: settings}).Append(nil))
	b := command.Batch{Level: command.NewestVersion, Time: hlc.FromMillis(time.Now().UnixMilli()), Commands: cmds}
	_, err = part.Apply([]machine.Entry{{Index: part.Meta().AppliedIndex + 1, Term: 1, Data: b.Append(nil)}})
	return err
}

// SetStatus changes a table's status, as a job would.
func (s *Store) SetStatus(name string, status catalog.Status) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := *s.tables[name]
	t.Status = status
	s.tables[name] = &t
}

// Execute applies one command.
func (s *Store) Execute(_ context.Context, t *catalog.Table, cmd *command.Command) (command.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Fail != nil {
		if err := s.Fail(t, cmd); err != nil {
			return command.Result{}, err
		}
	}
	part, ok := s.parts[t.ID]
	if !ok {
		return command.Result{}, storage.Errorf(storage.ResourceNotFound, "Requested resource not found")
	}
	now := time.Now().UnixMilli()
	return machinetest.Apply(part, command.Batch{Level: command.NewestVersion, Time: hlc.FromMillis(now), WallMillis: now}, cmd)
}

// ExecuteAll applies commands one by one.
func (s *Store) ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome {
	outcomes := make([]router.Outcome, len(cmds))
	for i, c := range cmds {
		outcomes[i].Result, outcomes[i].Err = s.Execute(ctx, c.Table, c.Command)
	}
	return outcomes
}

// Transact applies commands on one table together.
func (s *Store) Transact(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (command.Result, error) {
	whole := &command.Command{Kind: command.Transact, Txn: token}
	for _, c := range cmds {
		whole.Ops = append(whole.Ops, *c.Command)
	}
	return s.Execute(ctx, cmds[0].Table, whole)
}

// ReplayOrCancel is Replay, because no request is ever left running.
func (s *Store) ReplayOrCancel(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (command.Result, bool, error) {
	return s.Replay(ctx, cmds, token)
}

// Replay answers a transaction on one table that was applied before.
func (s *Store) Replay(ctx context.Context, cmds []router.TableCommand, token *command.Txn) (command.Result, bool, error) {
	s.mu.Lock()
	part := s.parts[cmds[0].Table.ID]
	s.mu.Unlock()
	if used, err := part.TokenUsed(cmds[0].Command.Key, token, time.Now().UnixMilli()); !used || err != nil {
		return command.Result{}, false, err
	}
	res, err := s.Transact(ctx, cmds, token)
	return res, err == nil, err
}

// GetAll reads items of one table.
func (s *Store) GetAll(_ context.Context, keys []router.TableKey) ([]layout.Record, error) {
	s.mu.Lock()
	part := s.parts[keys[0].Table.ID]
	s.mu.Unlock()
	encoded := make([][]byte, len(keys))
	for i := range keys {
		encoded[i] = keys[i].Key
	}
	return part.GetAll(encoded)
}

// Get reads one item.
func (s *Store) Get(ctx context.Context, t *catalog.Table, key []byte, _ bool) (item.Encoded, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.FailGet != nil {
		if err := s.FailGet(ctx, t, key); err != nil {
			return nil, err
		}
	}
	stored, err := s.parts[t.ID].Get(key)
	if err != nil || !stored.Exists {
		return nil, err
	}
	return stored.Item, nil
}

// Events reads what a table's partition tells in streams.
func (s *Store) Events(_ context.Context, p *catalog.Partition, req dispatch.EventsRequest) (journal.Events, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parts[p.TableID].Events(req.From, req.Limit, req.MaxBytes)
}

// Page reads a page.
func (s *Store) Page(_ context.Context, t *catalog.Table, req machine.PageRequest, _ bool) (machine.Page, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.parts[t.ID].Page(req)
}
