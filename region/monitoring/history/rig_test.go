package history

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var errFault = errors.New("injected fault")

// memoryStore is a system table. While ambiguous is set, writes take effect and report an error.
type memoryStore struct {
	refusing, ambiguous atomic.Bool
	writes              atomic.Int64

	mu     sync.Mutex
	spaces map[string]map[string]systable.Record
}

func (s *memoryStore) Exists() bool { return s.writes.Load() > 0 }

func (s *memoryStore) Get(ctx context.Context, space, key string) (systable.Record, error) {
	for r := range s.All(ctx, space, systable.Range{Prefix: key}) {
		return r, nil
	}
	return systable.Record{}, systable.ErrNotFound
}

func (s *memoryStore) list(space string, keys systable.Range) (records []systable.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, r := range s.spaces[space] {
		if strings.HasPrefix(k, keys.Prefix) && k > keys.After && (keys.Before == "" || k < keys.Before) && time.Now().Before(r.Expires) {
			records = append(records, r)
		}
	}
	slices.SortFunc(records, func(a, b systable.Record) int { return strings.Compare(a.Key, b.Key) })
	if keys.Reverse {
		slices.Reverse(records)
	}
	if keys.Limit > 0 {
		records = records[:min(len(records), keys.Limit)]
	}
	return records
}

func (s *memoryStore) All(_ context.Context, space string, keys systable.Range) iter.Seq2[systable.Record, error] {
	return func(yield func(systable.Record, error) bool) {
		for _, r := range s.list(space, keys) {
			if !yield(r, nil) {
				return
			}
		}
	}
}

func (s *memoryStore) Put(_ context.Context, space string, records ...systable.Record) error {
	if s.refusing.Load() {
		return errFault
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.spaces[space] == nil {
		s.spaces[space] = map[string]systable.Record{}
	}
	for _, r := range records {
		s.spaces[space][r.Key] = r
		s.writes.Add(1)
	}
	if s.ambiguous.Load() {
		return errFault
	}
	return nil
}

func (s *memoryStore) Delete(_ context.Context, space string, keys ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range keys {
		delete(s.spaces[space], k)
	}
	return nil
}

// rig is a region of recorders on virtual time. It begins at the start of a day, and then stays
// five seconds past each minute, clear of the recorders' ticks.
type rig struct {
	t        *testing.T
	began    time.Time
	store    *memoryStore
	state    atomic.Pointer[catalog.State]
	diskFull atomic.Bool
	size     atomic.Int64
	// ahead is the error of the region's clock, in minutes.
	ahead atomic.Int64

	mu    sync.Mutex
	nodes map[cluster.NodeID]*testNode
}

type testNode struct {
	*Recorder
	*Collector
	kill func()
}

func run(t *testing.T, nodes []cluster.NodeID, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, began: time.Now().UTC(), nodes: map[cluster.NodeID]*testNode{}}
		r.store = &memoryStore{spaces: map[string]map[string]systable.Record{}}
		state := &catalog.State{Nodes: map[cluster.NodeID]*catalog.Node{}, Tables: map[string]*catalog.Table{}}
		for _, id := range nodes {
			state.Nodes[id] = &catalog.Node{ID: id}
		}
		r.state.Store(state)
		time.Sleep(5 * time.Second)
		r.putTable("orders", 5)
		for _, id := range nodes {
			r.start(id, r.store)
		}
		test(t, r)
	})
}

func (r *rig) now() time.Time { return time.Now().Add(time.Duration(r.ahead.Load()) * time.Minute) }

func (r *rig) change(f func(*catalog.State)) {
	state := *r.state.Load()
	state.Tables = maps.Clone(state.Tables)
	f(&state)
	r.state.Store(&state)
}

func (r *rig) putTable(name string, readUnits int64) {
	r.change(func(s *catalog.State) {
		t := &catalog.Table{Table: schema.Table{
			Name: name, BillingMode: schema.Provisioned, ReadUnits: readUnits, WriteUnits: 1, CreatedMillis: time.Now().UnixMilli(),
			Indexes: []schema.Index{{Name: "global", ID: 1, ReadUnits: 2, WriteUnits: 2}, {Name: "local", ID: 2, Local: true}},
		}}
		if old := s.Tables[name]; old != nil {
			t.CreatedMillis = old.CreatedMillis
		}
		s.Tables[name] = t
	})
}

func (r *rig) dropTable(name string) { r.change(func(s *catalog.State) { delete(s.Tables, name) }) }

func (r *rig) at(id cluster.NodeID) *testNode {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes[id]
}

// leader is the first node that runs.
func (r *rig) leader() cluster.NodeID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Min(slices.Collect(maps.Keys(r.nodes)))
}

func (r *rig) CallWait(_ context.Context, to cluster.NodeID, _ transport.Lane, _ transport.Method, g cluster.GroupID, request []byte) (body []byte, err error) {
	peer := r.at(to)
	if peer == nil {
		return nil, errFault
	}
	Method.Bind(peer.Serve)("", g, request, func(b []byte, e error) { body, err = b, e })
	return body, err
}

func (r *rig) start(id cluster.NodeID, store Store) {
	n := &testNode{Collector: NewCollector()}
	n.Recorder = NewRecorder(Options{
		Collector: n.Collector, Store: store, Node: id, Catalog: r.state.Load, Now: r.now, DiskFull: r.diskFull.Load,
		Leads:       func() bool { return r.leader() == id },
		Size:        func(*catalog.Table, uint16) (int64, int64) { return 1, r.size.Load() },
		Replication: func() replication.Metrics { return replication.Metrics{} },
		Logger:      slog.New(slog.DiscardHandler),
		Transport:   r,
	})
	ctx, cancel := context.WithCancel(r.t.Context())
	n.kill = func() {
		cancel()
		synctest.Wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.nodes, id)
	}
	r.mu.Lock()
	r.nodes[id] = n
	r.mu.Unlock()
	go n.Run(ctx)
	synctest.Wait()
}

func (r *rig) shutDown(id cluster.NodeID) {
	r.t.Helper()
	n := r.at(id)
	if err := errors.Join(n.Flush(r.t.Context(), false), n.Flush(r.t.Context(), true)); err != nil {
		r.t.Fatal(err)
	}
	n.kill()
}

func (r *rig) pass(minutes int) {
	time.Sleep(time.Duration(minutes) * time.Minute)
	synctest.Wait()
}

func (r *rig) minute(n int) time.Time { return r.began.Add(time.Duration(n) * time.Minute) }

// read reports a GetItem of "orders" that took as many milliseconds as it consumed units.
func (r *rig) read(id cluster.NodeID, units float64) {
	r.at(id).Observe(&usage.Request{
		Operation: "GetItem", Latency: time.Duration(units * float64(time.Millisecond)),
		Accesses: []usage.Access{{Table: r.state.Load().Tables["orders"], Units: units, ItemBytes: 100}},
	})
}

// orders names a series of that table. dimensions alternates names and values.
func orders(name string, dimensions ...string) Series {
	s := Series{Namespace: metrics[idOf(name)].Namespace, Name: name}
	for pair := range slices.Chunk(append(dimensions, TableName, "orders"), 2) {
		s.Dimensions = append(s.Dimensions, Dimension{pair[0], pair[1]})
	}
	return s
}

func (r *rig) points(s Series, from, until, period int) []Point {
	r.t.Helper()
	q := Query{s, r.minute(from), r.minute(until), time.Duration(period) * time.Minute, true}
	results, err := r.at(r.leader()).Query(r.t.Context(), []Query{q})
	if err != nil {
		r.t.Fatal(err)
	}
	return results[0].Points
}

// wantSums checks a series by the minute, over the first two days.
func (r *rig) wantSums(s Series, want map[int]float64) {
	r.t.Helper()
	got := map[int]float64{}
	for _, p := range r.points(s, 0, 2*int(day), 1) {
		got[int(p.Time.Sub(r.began)/time.Minute)] = p.Sum
	}
	if !maps.Equal(got, want) {
		r.t.Errorf("%v: got sums %v, want %v", s, got, want)
	}
}

// wantComplete takes "+" for a complete minute and "-" for another.
func (r *rig) wantComplete(from int, want string) {
	r.t.Helper()
	complete, err := r.at(r.leader()).Complete(r.t.Context(), r.minute(from), r.minute(from+len(want)))
	got := ""
	for _, ok := range complete {
		got += map[bool]string{true: "+", false: "-"}[ok]
	}
	if got != want || err != nil {
		r.t.Errorf("complete from minute %d: got %s and error %v, want %s", from, got, err, want)
	}
}

func (r *rig) listed(table string, since int, s Series) bool {
	r.t.Helper()
	all, err := r.at(r.leader()).List(r.t.Context(), table, r.minute(since))
	if err != nil {
		r.t.Fatal(err)
	}
	want, _ := keyOf(s)
	return slices.ContainsFunc(all, func(s Series) bool {
		k, ok := keyOf(s)
		if !ok {
			r.t.Errorf("List returned %v, which cannot be queried", s)
		}
		return k == want
	})
}
