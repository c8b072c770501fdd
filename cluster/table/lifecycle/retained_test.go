package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// deletions deletes tables with a stream and one partition. A partition without a log does not respond.
type deletions struct {
	Dispatcher
	t       *testing.T
	catalog *catalog.Catalog
	manager *Manager
	groups  map[string]cluster.GroupID
	logs    map[cluster.GroupID]journal.Events
}

func runDeletions(t *testing.T, triggers uint64, test func(d *deletions)) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutRegion(&catalog.Region{Level: command.NewestVersion, Triggers: triggers}) })
		d := &deletions{t: t, catalog: c, groups: map[string]cluster.GroupID{}, logs: map[cluster.GroupID]journal.Events{}}
		d.manager = New(Options{Catalog: c, Dispatcher: d, Router: &fakePartitions{}, Clock: wallClock{}, Logger: clustertest.Logger})
		test(d)
	})
}

func (d *deletions) Events(_ context.Context, at dispatch.Target, _ dispatch.EventsRequest) (journal.Events, error) {
	log, ok := d.logs[at.Group]
	if !ok {
		return log, errors.New("no leader")
	}
	return log, nil
}

func closedLog(records uint64, cursors ...uint64) journal.Events {
	log := journal.Events{First: 1, Next: 1 + records, Streams: []layout.Stream{{ID: 1, First: 1, End: 1 + records}}}
	for _, next := range cursors {
		log.Cursors = append(log.Cursors, command.StreamCursor{Stream: 1, Next: next})
	}
	return log
}

// delete deletes a new table, whose stream was disabled at closedMillis unless that is 0.
func (d *deletions) delete(name string, log journal.Events, closedMillis int64) {
	time.Sleep(time.Millisecond)
	table := &catalog.Table{Table: schema.Table{Name: name, ID: name, Streams: []schema.Stream{{ID: 1, ClosedMillis: closedMillis}}}, Status: catalog.Deleting}
	clustertest.Update(d.t, d.catalog, func(x *catalog.Txn) {
		d.groups[name] = x.NewGroup()
		x.PutTable(table)
		x.PutPartition(&catalog.Partition{Group: d.groups[name], TableID: name, Peers: []cluster.PeerID{{Node: "a"}}})
	})
	d.logs[d.groups[name]] = log
	clustertest.Update(d.t, d.catalog, func(x *catalog.Txn) {
		current, _ := x.Table(name)
		clustertest.Must(d.t, d.manager.retire(x, current))
	})
}

// expect runs the job after a while, and checks the number of deleted tables and some of their names.
func (d *deletions) expect(after time.Duration, count int, names ...string) {
	d.t.Helper()
	time.Sleep(after)
	for range 20 {
		clustertest.Must(d.t, d.manager.DropExpiredStreams(d.t.Context(), d.catalog.State()))
	}
	past := d.catalog.State().Past
	if missing := slices.DeleteFunc(names, func(name string) bool { return past[name] != nil }); len(past) != count || len(missing) > 0 {
		d.t.Fatalf("%d deleted tables are kept, want %d; missing: %v", len(past), count, missing)
	}
}

func TestOnlyEmptyStreamsMakeRoom(t *testing.T) {
	runDeletions(t, 0, func(d *deletions) {
		d.delete("records", closedLog(5), 0)
		d.delete("open", journal.Events{First: 1, Next: 1, Streams: []layout.Stream{{ID: 1, First: 1}}}, 0)
		d.delete("silent", closedLog(0), 0)
		delete(d.logs, d.groups["silent"])
		for i := range maxRetired + 30 {
			d.delete(fmt.Sprint(i), closedLog(0), 0)
		}
		d.expect(0, maxRetired+3, "records", "open", "silent", "30")
		d.logs[d.groups["open"]], d.logs[d.groups["silent"]] = closedLog(1), closedLog(0)
		d.expect(probeSoon, maxRetired+2, "records", "open")

		clustertest.Update(d.t, d.catalog, func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "a", MaxPeers: 3}) })
		d.expect(0, 2, "records", "open")
		d.logs[d.groups["open"]] = journal.Events{First: 2, Next: 2} // purged
		d.expect(probeSoon, 1, "records")

		d.manager.opts.Clock = aheadClock(23 * time.Hour)
		d.expect(probeSoon, 1, "records")
		d.manager.opts.Clock = aheadClock(25 * time.Hour)
		d.expect(0, 0)
		if len(d.manager.probes) > 0 {
			d.t.Errorf("probes left: %v", d.manager.probes)
		}
	})
}

func TestDevelopmentNodeKeepsOnlyTheLatestStreams(t *testing.T) {
	runDeletions(t, 0, func(d *deletions) {
		for i := range 5 {
			d.delete(fmt.Sprint(i), closedLog(1), 0)
		}
		d.expect(0, 5)
		d.manager.opts.MaxDeleted = 3
		d.expect(0, 3, "2", "3", "4")
	})
}

type aheadClock time.Duration

func (c aheadClock) Now() (time.Time, error) { return time.Now().Add(time.Duration(c)), nil }

func TestBacklogsOutliveTheStream(t *testing.T) {
	runDeletions(t, 1, func(d *deletions) {
		d.delete("backlog", closedLog(5, 6, 3), 0)
		d.delete("delivered", closedLog(5, 6), 0)
		d.delete("without trigger", closedLog(5), 0)
		d.delete("disabled long ago", closedLog(5, 1), 1)
		d.delete("silent", closedLog(0), 0)
		delete(d.logs, d.groups["silent"])
		d.manager.opts.Clock = aheadClock(25 * time.Hour)
		d.expect(0, 3, "backlog", "disabled long ago", "silent")

		d.logs[d.groups["backlog"]] = closedLog(5)
		d.expect(probeSoon, 2, "disabled long ago", "silent")
		d.manager.probes["silent"] = probe{failingSince: time.Now().Add(-maxUnreachable)}
		d.expect(probeSoon, 1, "disabled long ago")
	})
}
