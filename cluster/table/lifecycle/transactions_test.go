package lifecycle

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// deleting returns a Manager whose only table is being deleted. Node b is down unless live has it.
func deleting(t *testing.T, c *catalog.Catalog, partitions Router, live clustertest.Live) *Manager {
	clustertest.Update(t, c, func(x *catalog.Txn) {
		x.PutRegion(&catalog.Region{Level: command.NewestVersion})
		x.PutNode(&catalog.Node{ID: "b", Store: "disk"})
		x.PutTable(&catalog.Table{Table: schema.Table{Name: "orders", ID: "1"}, Status: catalog.Deleting})
	})
	return New(Options{
		Catalog: c, Router: partitions, Clock: wallClock{},
		Topology: placement.NewPlanner(placement.PlannerOptions{Discovery: append(live, "a", "c")}), Logger: clustertest.Logger,
	})
}

// advanceFor leads the catalog for a time, or until the table is gone.
func advanceFor(t *testing.T, tm *Manager, d time.Duration) (failures int) {
	for end := time.Now().Add(d); time.Now().Before(end) && len(tm.opts.Catalog.State().Tables) > 0; time.Sleep(time.Second) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*dropEvery)
		if tm.Advance(ctx, tm.opts.Catalog.State().Tables["orders"]) != nil {
			failures++
		}
		cancel()
	}
	return failures
}

func TestDeletionKeepsCommitRecordsThatMayBeNeeded(t *testing.T) {
	silent := errors.New("no leader")
	for name, tc := range map[string]struct {
		err     error // of the table's partitions; nil means that they have unfinished transactions
		live    clustertest.Live
		leaving catalog.Leaving
		waits   bool
	}{
		"a node is down":                 {err: silent, waits: true},
		"a drained node is down":         {err: silent, leaving: catalog.Drained, waits: true},
		"another table has not finished": {live: clustertest.Live{"b"}, waits: true},
		"all nodes are up":               {err: silent, live: clustertest.Live{"b"}},
		"the node is removed":            {err: silent, leaving: catalog.Removed},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
				tm := deleting(t, c, &fakePartitions{err: tc.err}, tc.live)
				if tc.leaving != "" {
					clustertest.Update(t, c, func(x *catalog.Txn) {
						x.PutDeparture(&catalog.Departure{Store: "disk", Node: "b", Why: tc.leaving})
					})
				}
				failures := advanceFor(t, tm, 2*forceDropAfter)
				if waits := len(c.State().Tables) > 0; waits != tc.waits || failures < 30 || failures > 50 {
					t.Errorf("waits = %v after %d failed attempts, want %v", waits, failures, tc.waits)
				}
			})
		})
	}
}

// The nodes that take a partition's quorum with them often take the catalog's too, so no attempt sees them down.
func TestTimeWithoutTheCatalogDoesNotCountAgainstAPartition(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		tm := deleting(t, c, &fakePartitions{err: errors.New("no leader")}, clustertest.Live{"b"})
		advanceFor(t, tm, time.Second)
		time.Sleep(time.Hour)
		if advanceFor(t, tm, forceDropAfter-2*blockedRetry); len(c.State().Tables) == 0 {
			t.Error("the partition was given up while its nodes were starting")
		}
		if advanceFor(t, tm, 3*blockedRetry); len(c.State().Tables) > 0 {
			t.Error("the partition was never given up")
		}
	})
}

// halfDamaged is a table with a damaged partition, and an intact one whose transaction cannot finish there.
type halfDamaged struct{}

func (halfDamaged) ExecuteAll(context.Context, []router.TableCommand) []router.Outcome {
	return []router.Outcome{{Err: host.ErrQuarantined}, {}}
}

func TestDamagedTableWithAnUnfinishedTransactionIsDeleted(t *testing.T) {
	for _, live := range []clustertest.Live{nil, {"b"}} {
		clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
			advanceFor(t, deleting(t, c, halfDamaged{}, live), 2*forceDropAfter)
			if waits := len(c.State().Tables) > 0; waits != (live == nil) {
				t.Errorf("with the other nodes %v, waits = %v", live, waits)
			}
		})
	}
}
