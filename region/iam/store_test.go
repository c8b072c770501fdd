package iam

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// memoryTable is a system table whose tests can act between two transactions, or two records of a read.
type memoryTable struct {
	records      map[string]systable.Record
	revision     systable.Revision
	beforeCommit func() error
	afterRecord  func()
}

func (m *memoryTable) Get(_ context.Context, _, key string) (systable.Record, error) {
	if r, ok := m.records[key]; ok {
		return r, nil
	}
	return systable.Record{}, systable.ErrNotFound
}

func (m *memoryTable) All(_ context.Context, _ string, r systable.Range) iter.Seq2[systable.Record, error] {
	return func(yield func(systable.Record, error) bool) {
		for after := r.After; ; m.afterRecord() {
			next := headKey
			for key := range m.records {
				if key > after {
					next = min(next, key)
				}
			}
			if after = next; next == headKey || !yield(m.records[next], nil) {
				return
			}
		}
	}
}

func (m *memoryTable) Commit(_ context.Context, writes ...systable.Write) (systable.Revision, error) {
	if err := m.beforeCommit(); err != nil {
		return 0, err
	} else if len(writes) > maxWrites {
		return 0, errors.New("too many writes")
	} else if w := writes[0]; w.Compare && m.records[w.Key].Revision != w.Revision {
		return 0, systable.ErrConflict
	}
	m.revision++
	for _, w := range writes {
		w.Revision = m.revision
		if m.records[w.Key] = w.Record; w.Delete {
			delete(m.records, w.Key)
		}
	}
	return m.revision, nil
}

func newMemoryTable() *memoryTable {
	return &memoryTable{records: map[string]systable.Record{}, beforeCommit: func() error { return nil }, afterRecord: func() {}}
}

func (m *memoryTable) node() *store {
	return newStore(m, policy.Account{}, func() bool { return true }, func() {})
}

// failAfter lets some transactions succeed, and calls observe before each.
func (m *memoryTable) failAfter(commits int, observe func()) {
	m.beforeCommit = func() error {
		observe()
		if commits--; commits < 0 {
			return errors.New("crashed")
		}
		return nil
	}
}

const manyUsers = 3 * batchEntities

// describeAll returns a state of many users that all have one description.
func describeAll(users []*identity.Entity, description string) (all []*identity.Entity) {
	for i := range manyUsers {
		e := identity.New(identity.User, time.Unix(1, 0))
		if users != nil {
			e = users[i]
		}
		all = append(all, e.Edit(time.Unix(1, 0), func(d *identity.Draft) {
			d.Set(identity.Name, fmt.Sprint("user", i))
			d.Set(identity.Description, description)
		}))
	}
	return all
}

func put(t *testing.T, s *store, entities ...*identity.Entity) error {
	return s.update(t.Context(), func(*identity.Directory) ([]*identity.Entity, error) { return entities, nil })
}

func descriptions(d *identity.Directory) string {
	seen := map[string]bool{}
	for _, e := range d.List(identity.User) {
		seen[e.Get(identity.Description)[:3]] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(seen)), " and ")
}

func TestLargeChangeIsSeenWholeOrNotAtAll(t *testing.T) {
	// The transactions are one for the key, three for the users, and two that delete their old records.
	for commits := range 7 {
		m, old := newMemoryTable(), describeAll(nil, "old")
		key, writer, reader := identity.NewKey("AKIAEXAMPLEEXAMPLE00", old[0], time.Unix(1, 0)), m.node(), m.node()
		must.Succeed(t, put(t, writer, append(old, key)...))
		check := func(want ...string) {
			stale := m.node()
			must.Succeed(t, stale.readStale(t.Context()))
			for _, d := range []*identity.Directory{must.Get(reader.read(t.Context())), must.Get(m.node().read(t.Context())), stale.current.Load(), writer.current.Load()} {
				if got := descriptions(d); !slices.Contains(want, got) {
					t.Fatalf("with a crash after %d transactions, a node has users that are %s", commits, got)
				}
			}
		}
		m.failAfter(commits, func() { check("old", "new") })
		err := put(t, writer, append(describeAll(old, "new"), key.Delete())...)
		if err == nil != (commits >= 4) || must.Get(reader.read(t.Context())).ByID(key.ID()).Deleted() != (commits >= 1) {
			t.Fatalf("after %d transactions: %v", commits, err)
		}

		m.failAfter(100, func() {})
		restarted := m.node()
		must.Succeed(t, put(t, restarted, identity.BoundMark("eu")))
		check(map[bool]string{true: "new", false: "old"}[err == nil])
		must.Succeed(t, put(t, restarted, describeAll(old, "new")...))
		must.Get(writer.read(t.Context()))
		if check("new"); len(m.records) != manyUsers+3 {
			t.Errorf("after a crash after %d transactions, %d records are left", commits, len(m.records))
		}
	}
}

func TestReadDiscardsStagedRecordsThatAreOverwrittenMeanwhile(t *testing.T) {
	m, old := newMemoryTable(), describeAll(nil, "old")
	reader := m.node()
	must.Succeed(t, put(t, reader, old...))
	m.failAfter(1, func() {})
	if put(t, m.node(), describeAll(old, "new")...) == nil {
		t.Fatal("no crash")
	}
	m.failAfter(100, func() {})
	m.afterRecord = func() {
		m.afterRecord = func() {}
		must.Succeed(t, put(t, m.node(), identity.BoundMark("eu"), identity.BoundMark("us")))
	}
	if got := descriptions(must.Get(reader.read(t.Context()))); got != "old" {
		t.Errorf("the users are %s", got)
	}
}

func TestKeyUseIsAnsweredWhileTheStoreIsLocked(t *testing.T) {
	name := func() (string, error) { return "shop", nil }
	us := exchanger{region: "us", store: newMemoryTable().node(), name: name}
	us.lastUsed = func(context.Context, string) (KeyUse, error) { return KeyUse{Region: "us"}, nil }
	must.Succeed(t, us.store.acquire(t.Context()))
	ended, cancel := context.WithCancel(t.Context())
	cancel() // so that a wait for the lock fails at once
	to := remote{"us", func(ctx context.Context, body []byte) ([]byte, error) { return us.serve(ctx, "eu", body) }}
	if response, err := (exchanger{region: "eu", name: name}).call(ended, to, message{UseOf: "key"}); err != nil || response.Use.Region != "us" {
		t.Errorf("%+v, %v", response, err)
	}
}

func TestExchangeOfSeveralMessagesMixesNoStates(t *testing.T) {
	region := func(name string) exchanger {
		return exchanger{name, newMemoryTable().node(), func() (string, error) { return "shop", nil }, func() bool { return true }, nil, nil}
	}
	padding := strings.Repeat(".", 2*messageBytes/manyUsers)
	eu, us, users := region("eu"), region("us"), describeAll(nil, "old")
	must.Succeed(t, errors.Join(put(t, eu.store, users...), put(t, us.store, users...)))
	observe := func() {
		for _, x := range []exchanger{eu, us} {
			if got := descriptions(x.store.current.Load()); strings.Contains(got, " and ") {
				t.Fatalf("the users in %s are %s", x.region, got)
			}
		}
	}
	var meanwhile func()
	exchange := func(want string) {
		calls := 0
		must.Succeed(t, eu.exchange(t.Context(), remote{"us", func(ctx context.Context, body []byte) ([]byte, error) {
			if calls++; calls == 3 && meanwhile != nil {
				meanwhile()
			}
			defer observe()
			return us.serve(ctx, "eu", body)
		}}))
		if got := descriptions(eu.store.current.Load()) + descriptions(us.store.current.Load()); got != want+want {
			t.Fatalf("the users are %s", got)
		}
	}
	users = describeAll(users, "one"+padding)
	must.Succeed(t, put(t, eu.store, users...))
	exchange("one")

	users = describeAll(users, "two"+padding)
	must.Succeed(t, put(t, us.store, users...))
	meanwhile = func() { must.Succeed(t, put(t, us.store, describeAll(users, "end"+padding)...)) }
	exchange("end")
}
