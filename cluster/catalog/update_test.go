package catalog_test

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/catalogtest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// withCatalog runs a test with a catalog, in virtual time.
func withCatalog(t *testing.T, test func(*testing.T, *catalog.Catalog), changes ...func(catalog.Source) catalog.Source) {
	synctest.Test(t, func(t *testing.T) {
		c, end := catalogtest.Open(t, changes...)
		defer end()
		test(t, c)
	})
}

// TestUpdateReturnsARefusal checks that an update that the partition will never accept fails without waiting.
func TestUpdateReturnsARefusal(t *testing.T) {
	withCatalog(t, func(t *testing.T, c *catalog.Catalog) {
		table := strings.Repeat("t", 1000)
		add := func(partitions int) error {
			return c.Update(t.Context(), func(x *catalog.Txn) error {
				for range partitions {
					x.PutPartition(&catalog.Partition{Group: x.NewGroup(), TableID: table})
				}
				return nil
			})
		}
		begin := time.Now()
		if err := add(command.MaxTransactSize / len(table)); storage.KindOf(err) != storage.Validation {
			t.Errorf("a change that is too large: %v, want a refusal", err)
		}
		if waited := time.Since(begin); waited != 0 {
			t.Errorf("the refusal came after %v of virtual time", waited)
		}
		if err := add(3); err != nil {
			t.Errorf("the next change: %v", err)
		}
		if got := len(c.State().Groups); got != 3 {
			t.Errorf("the catalog has %d partitions, want 3", got)
		}
	})
}

// leaderless is a catalog group that nobody leads.
type leaderless struct{ catalog.Source }

func (leaderless) Get(context.Context, []byte) (layout.Record, error) {
	return layout.Record{}, storage.Errorf(storage.Unavailable, "nobody leads")
}

// TestOldStatesRefuseNothing checks that a stale catalog causes no refusal, because a record that a node lacks may
// exist.
func TestOldStatesRefuseNothing(t *testing.T) {
	withCatalog(t, func(t *testing.T, c *catalog.Catalog) {
		err := c.Update(t.Context(), func(*catalog.Txn) error { return storage.Errorf(storage.ResourceNotFound, "no such table") })
		if storage.KindOf(err) != storage.Unavailable {
			t.Errorf("a change that was refused by an old state: %v", err)
		}
	}, func(s catalog.Source) catalog.Source { return leaderless{s} })
}

// TestUpdatesDoNotLoseEachOther checks that an update that loses a race restarts from the newer revision.
func TestUpdatesDoNotLoseEachOther(t *testing.T) {
	var source catalog.Source
	withCatalog(t, func(t *testing.T, c *catalog.Catalog) {
		// A node queues its own changes, so only another node can overtake them.
		other := catalog.New(source, slog.New(slog.DiscardHandler))
		other.Follow()
		defer other.Close()
		var writers sync.WaitGroup
		for i := range 20 {
			writers.Go(func() {
				err := []*catalog.Catalog{c, other}[i%2].Update(t.Context(), func(x *catalog.Txn) error {
					x.PutPartition(&catalog.Partition{Group: x.NewGroup()})
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		synctest.Wait()
		if got := len(c.State().Groups); got != 20 {
			t.Errorf("%d of 20 changes are there", got)
		}
	}, func(s catalog.Source) catalog.Source { source = slowCommits{s}; return source })
}

// slowCommits makes concurrent changes overlap.
type slowCommits struct{ catalog.Source }

func (s slowCommits) Execute(ctx context.Context, cmd *command.Command) (command.Result, error) {
	time.Sleep(time.Second)
	return s.Source.Execute(ctx, cmd)
}

func TestABusyJobStarvesNoUpdate(t *testing.T) {
	withCatalog(t, func(t *testing.T, c *catalog.Catalog) {
		add := func() {
			err := c.Update(t.Context(), func(x *catalog.Txn) error {
				x.PutPartition(&catalog.Partition{Group: x.NewGroup()})
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		}
		var job sync.WaitGroup
		defer job.Wait()
		job.Go(func() {
			for range 50 {
				add()
			}
		})
		time.Sleep(time.Second / 2)
		add()
		if got := len(c.State().Groups); got != 2 {
			t.Errorf("the update was change %d, want 2", got)
		}
	}, func(s catalog.Source) catalog.Source { return slowCommits{s} })
}

// TestPoliciesOfTables checks that policies are created and deleted with their table, and are not rewritten by its
// other changes.
func TestPoliciesOfTables(t *testing.T) {
	withCatalog(t, func(t *testing.T, c *catalog.Catalog) {
		put := func(id string, policies map[string]schema.Policy) {
			t.Helper()
			err := c.Update(t.Context(), func(x *catalog.Txn) error {
				table, ok := x.Table("t")
				if !ok || table.ID != id {
					table = &catalog.Table{Table: schema.Table{Name: "t", ID: id}}
				}
				if policies != nil {
					table.Policies = policies
				}
				x.PutTable(table)
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		expect := func(want string) {
			t.Helper()
			if got := c.State().Tables["t"].Policies[""].Text; got != want {
				t.Errorf("the table has the policy %q, want %q", got, want)
			}
		}
		put("1", map[string]schema.Policy{"": {Text: "a"}})
		expect("a")
		put("1", nil)
		expect("a")
		put("1", map[string]schema.Policy{"": {Text: "b"}, "stream": {Text: "c"}})
		expect("b")
		put("2", nil) // as after a deletion by a node that does not know policies
		expect("")
		put("2", map[string]schema.Policy{"": {Text: "d"}})
		expect("d")
		put("2", map[string]schema.Policy{})
		expect("")
		put("2", map[string]schema.Policy{"": {Text: "e"}})
		if err := c.Update(t.Context(), func(x *catalog.Txn) error { x.DeleteTable("t"); return nil }); err != nil {
			t.Fatal(err)
		}
		put("2", nil)
		expect("")
	})
}

// polling is the source of a node without a peer. It talks to whichever region is current.
type polling struct{ current atomic.Pointer[servedRegion] }

type servedRegion struct {
	catalog.Source
	*catalog.Catalog
}

func (*polling) Local() *machine.Partition { return nil }

func (s *polling) Watch(ctx context.Context, after uint64) (catalog.Delta, error) {
	return s.current.Load().WatchLocal(ctx, after)
}

func (s *polling) Get(ctx context.Context, key []byte) (layout.Record, error) {
	return s.current.Load().Get(ctx, key)
}

func (s *polling) Execute(ctx context.Context, cmd *command.Command) (command.Result, error) {
	return s.current.Load().Execute(ctx, cmd)
}

// After a disk rollback of the others, a node may have cached a lost revision whose number the region has used again.
func TestUpdateIsNotBasedOnALostRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		appendToZone := func(c *catalog.Catalog, text string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := c.Update(ctx, func(x *catalog.Txn) error {
				x.PutRegion(&catalog.Region{ID: "r", Level: command.NewestVersion})
				x.PutNode(&catalog.Node{ID: "a", Zone: cmp.Or(x.State().Nodes["a"], &catalog.Node{}).Zone + text})
				return nil
			}); err != nil {
				t.Fatal(err)
			}
		}
		var lost, kept servedRegion
		for _, r := range []*servedRegion{&lost, &kept} {
			var end func()
			r.Catalog, end = catalogtest.Open(t, func(s catalog.Source) catalog.Source { r.Source = s; return s })
			defer end()
		}
		var source polling
		source.current.Store(&lost)
		c := catalog.New(&source, slog.New(slog.DiscardHandler))
		c.Follow()
		defer c.Close()
		appendToZone(c, "lost")
		appendToZone(kept.Catalog, "kept")

		source.current.Store(&kept)
		appendToZone(c, ", then more")
		synctest.Wait()
		if s := kept.State(); s.Revision != 2 || s.Nodes["a"].Zone != "kept, then more" {
			t.Errorf("the region is at revision %d, and has %+v", s.Revision, s.Nodes["a"])
		}
	})
}
