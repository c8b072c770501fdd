package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// fakePartitions answers every request with err.
type fakePartitions struct {
	Dispatcher
	err error
}

func (f *fakePartitions) Get(context.Context, dispatch.Target, []byte, bool) (layout.Record, error) {
	return layout.Record{}, f.err
}

func (f *fakePartitions) ExecuteAll(context.Context, []router.TableCommand) []router.Outcome {
	return []router.Outcome{{Err: f.err}}
}

type wallClock struct{}

func (wallClock) Now() (time.Time, error) { return time.Now(), nil }

func TestLifecycleWithUnavailablePartitions(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutRegion(&catalog.Region{Level: command.NewestVersion})
		})
		down := errors.New("no leader")
		f := &fakePartitions{err: down}
		tm := New(Options{
			Region: "eu", Identity: clustertest.Identity(t), Catalog: c, Dispatcher: f, Router: f, Clock: wallClock{},
			Topology: placement.NewPlanner(placement.PlannerOptions{Discovery: clustertest.Live{"a", "b", "c"}}), Logger: clustertest.Logger,
		})
		for _, want := range []string{"", "already exists"} {
			_, err := tm.Create(t.Context(), &catalog.Table{Table: schema.Table{Name: "orders"}})
			clustertest.WantError(t, err, want)
		}
		table := func() *catalog.Table { return c.State().Tables["orders"] }
		clustertest.Must(t, tm.Advance(t.Context(), table()))
		if got := table().Status; got != catalog.Creating {
			t.Errorf("status without leaders = %v, want %v", got, catalog.Creating)
		}
		f.err = nil
		clustertest.Must(t, tm.Advance(t.Context(), table()))
		if got := table().Status; got != catalog.Active {
			t.Errorf("status with leaders = %v, want %v", got, catalog.Active)
		}

		f.err = down
		_, err := tm.Update(t.Context(), "orders", func(x *catalog.Table) error { x.Status = catalog.Deleting; return nil })
		clustertest.Must(t, err)
		for range forceDropAfter / blockedRetry {
			clustertest.WantError(t, tm.Advance(t.Context(), table()), "no leader")
			time.Sleep(blockedRetry)
		}
		clustertest.Must(t, tm.Advance(t.Context(), table()))
		if got := len(c.State().Tables) + len(tm.dropping); got != 0 {
			t.Errorf("records left = %d, want 0", got)
		}
	})
}

func TestPeerLimit(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		limit := func(peers int) {
			clustertest.Update(t, c, func(x *catalog.Txn) {
				x.PutRegion(&catalog.Region{Level: command.NewestVersion})
				x.PutNode(&catalog.Node{ID: "c", Zone: "c", MaxPeers: peers, OtherPeers: 2})
				x.PutNode(&catalog.Node{ID: "d", Zone: "a"}) // must not stand in for zone c
			})
		}
		f := &fakePartitions{}
		tm := New(Options{
			Region: "eu", Identity: clustertest.Identity(t), Catalog: c, Dispatcher: f, Router: f, Clock: wallClock{},
			Topology: placement.NewPlanner(placement.PlannerOptions{Partitions: 2, Discovery: clustertest.Live{}}), Logger: clustertest.Logger,
		})
		create := func(i int) error {
			_, err := tm.Create(t.Context(), &catalog.Table{Table: schema.Table{Name: fmt.Sprint("table", i)}})
			return err
		}
		limit(8)
		for _, err := range loop.Map([]int{1, 2, 3, 4, 5}, create) {
			if err != nil && storage.KindOf(err) != storage.LimitExceeded {
				t.Error(err)
			}
		}
		names := c.State().TableNames()
		if peers := c.State().PeerCounts()["c"]; len(names) != 2 || peers != 7 {
			t.Fatalf("concurrent calls created %v, and node c has %d peers", names, peers)
		}

		table := c.State().Tables[names[0]]
		clustertest.Must(t, tm.Advance(t.Context(), table))
		split := func(x *catalog.Txn) error {
			return x.BeginSplit(table.Partitions[0].Group, []byte{1}, catalog.SplitManual, 1)
		}
		clustertest.WantError(t, c.Update(t.Context(), split), "node c would hold 9 partitions, and its memory allows 8")
		limit(9)
		clustertest.Must(t, c.Update(t.Context(), split))
		clustertest.WantError(t, create(6), "node c would hold 11 partitions")

		var wait placement.LimitWait
		for i, step := range []struct {
			work  string
			err   error
			after time.Duration
			waits bool
		}{
			{"a", storage.Errorf(storage.LimitExceeded, "too many tables"), 0, false},
			{"a", create(6), 0, true},
			{"b", nil, 0, true},
			{"a", nil, 0, false},
			{"a", create(6), 3 * time.Minute, false},
		} {
			wait.Note(step.work, step.err)
			time.Sleep(step.after)
			if got := wait.Describe(); (got != "") != step.waits {
				t.Errorf("step %d: the wait is %q", i, got)
			}
		}

		limit(1)
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "e", Zone: "c"}) })
		for i := range 8 { // until node e has more peers than c
			clustertest.Must(t, create(10+i))
		}
	})
}
