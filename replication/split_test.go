package replication_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// owner returns the group that has a key, following a split that is not published yet.
func (r *region) owner(t *catalog.Table, key []byte) cluster.GroupID {
	p := t.Find(key)
	if p.Splitting() {
		for _, child := range p.Children() {
			if child.Contains(key) && r.partition(child.Group) != nil {
				return child.Group
			}
		}
	}
	return p.Group
}

func (r *region) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// split splits the partition that contains a one-byte key and starts its children, on different
// nodes. The catalog lists them once publish is called.
func (r *region) split(at byte) (publish func()) {
	r.t.Helper()
	t, _ := r.table()
	id := t.Find([]byte{at}).Group
	r.must(r.catalog.Update(r.t.Context(), func(txn *catalog.Txn) error { return txn.BeginSplit(id, []byte{at}, catalog.SplitManual, 1) }))
	record, parent := r.catalog.State().Groups[id], r.partition(id)
	req := command.SplitRequest{Op: command.PrepareSplit, Key: record.Split.Key, Left: uint64(record.Split.Left), Right: uint64(record.Split.Right)}
	_, err := parent.execute(&command.Command{Kind: command.Split, Split: &req})
	r.must(err)
	req.Op = command.CommitSplit
	req.Count, _, err = parent.machine.CountSplit(req.Left, func() error { return nil })
	r.must(err)
	result, err := parent.execute(&command.Command{Kind: command.Split, Split: &req})
	if err != nil || result.SplitStatus() != command.SplitCommitted {
		r.t.Fatalf("split: %v, %v", result.SplitStatus(), err)
	}
	registry, err := machine.OpenRegistry(r.engine, r.name)
	r.must(err)
	for i, child := range record.Children() {
		m, err := registry.Open(uint64(child.Group))
		r.must(err)
		r.mu.Lock()
		r.mu.partitions[child.Group] = &partition{machine: m, index: m.Meta().AppliedIndex, now: r.clock}
		r.mu.Unlock()
		r.appoint(child.Group, i)
	}
	return func() {
		r.must(r.catalog.Update(r.t.Context(), func(txn *catalog.Txn) error { txn.PublishSplit(id, record.Split.Left, 1); return nil }))
	}
}

// outgoing sums what a region's nodes report about their senders.
func (r *region) outgoing() (total replication.Outgoing) {
	for _, n := range r.nodes {
		for _, out := range n.replicator.Load().Metrics().Outgoing {
			total.Senders += out.Senders
			total.Scanning += out.Scanning
			total.Pending += out.Pending
			total.Lag = max(total.Lag, out.Lag)
		}
	}
	return total
}

// writeRange writes the items numbered from first to last, or deletes them if value is empty.
func (w *world) writeRange(region string, first, last int, value string) {
	for i := first; i <= last; i++ {
		w.write(region, key(fmt.Sprint(i), 0), value)
	}
}

// inPair runs a test with a table in amber, which has one partition, and birch, which has two.
// Afterwards both must have converged without either being taken for rolled back.
func inPair(t *testing.T, test func(t *testing.T, w *world, amber, birch *region), options ...option) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found(three[:2]...)
		w.writeRange("amber", 0, 99, "old")
		w.converged()
		w.pass(5 * time.Second) // the cursors are stored
		amber := w.regions["amber"]
		before, _ := amber.table()
		test(t, w, amber, w.regions["birch"])
		w.converged()
		if after, _ := amber.table(); after.Global.ReplicaSetID() != before.Global.ReplicaSetID() {
			t.Errorf("the replica set changed from %s to %s", before.Global.ReplicaSetID(), after.Global.ReplicaSetID())
		}
	}, options...)
}

func TestChildrenShareTheBacklog(t *testing.T) {
	inPair(t, func(t *testing.T, w *world, amber, birch *region) {
		w.wan.cut("amber", "birch", true)
		w.pass(time.Minute)
		w.writeRange("amber", 0, 49, "")
		w.writeRange("amber", 100, 199, "new")
		w.pass(time.Minute)
		amber.split(0x80)()
		amber.split(0x40)()
		publish := amber.split(0xc0)
		birch.split(0x20)()
		w.writeRange("amber", 200, 209, "newer")
		w.pass(10 * time.Second)
		if out := amber.outgoing(); out.Senders != 4 || out.Scanning != 0 || out.Pending != 160 || out.Lag < time.Minute {
			t.Errorf("want 4 senders with 160 changes, the oldest over a minute old: %+v", out)
		}
		merged := birch.merged()
		w.wan.cut("amber", "birch", false)
		w.await("the unpublished children to send too", func() bool { return birch.merged() >= merged+160 })
		publish()
		w.converged()
		if sent := birch.merged() - merged; sent != 160 {
			t.Errorf("160 changes were sent as %d", sent)
		}
	})
}

func TestChildrenScanInPlaceOfALongBacklog(t *testing.T) {
	inPair(t, func(t *testing.T, w *world, amber, _ *region) {
		w.wan.cut("amber", "birch", true)
		w.writeRange("amber", 0, 29, "")
		w.writeRange("amber", 30, 59, "new")
		// These push the changes above out of the tail that a split copies.
		hot := key(strings.Repeat("k", 2000), 0)
		for i := range 4500 {
			w.write("amber", hot, fmt.Sprint(i))
		}
		amber.split(0x80)()
		w.pass(time.Minute)
		if out := amber.outgoing(); out.Scanning != 2 || amber.tombstones() != 30 {
			t.Errorf("want 2 scans and 30 tombstones, got %d tombstones and %+v", amber.tombstones(), out)
		}
		w.wan.cut("amber", "birch", false)
		w.await("tombstone GC", w.allCollected)
	}, fastGC)
}

func TestGCWaitsForBothChildren(t *testing.T) {
	inPair(t, func(t *testing.T, w *world, amber, birch *region) {
		w.writeRange("amber", 0, 9, "")
		w.await("the first rounds", w.allCollected)
		birch.setRefuse(true)
		w.writeRange("amber", 10, 99, "")
		amber.split(0x80)()
		table, _ := amber.table()
		amber.appoint(table.Partitions[1].Group, -1)
		w.pass(time.Second)
		birch.setRefuse(false)
		w.pass(2 * time.Minute)
		if n := amber.tombstones(); n != 90 {
			t.Errorf("%d of 90 tombstones are left, though one child has sent nothing", n)
		}
		amber.appoint(table.Partitions[1].Group, 0)
		birch.split(0x40)()
		w.await("tombstone GC", w.allCollected)
	}, fastGC)
}

// recount makes the counts of damaged partitions match their items, without which they cannot split.
func (r *region) recount() {
	table, _ := r.table()
	for _, p := range table.Partitions {
		m := r.partition(p.Group).machine
		snapshot, err := m.Snapshot()
		r.must(err)
		correction, err := m.Recount(snapshot, func() error { return nil })
		snapshot.Close()
		r.must(err)
		r.must(m.CorrectCounts(correction))
	}
}

func TestRepairContinuesAcrossSplits(t *testing.T) {
	var m repairCounter
	inPair(t, func(t *testing.T, w *world, amber, birch *region) {
		// A new sender checks the items that were acknowledged last. If it missed one of them, it
		// would start a backfill and leave nothing to repair.
		for i := 90; i < 100; i++ {
			w.writeRange("amber", i, i, "new")
			w.converged()
		}
		for i := range 10 {
			birch.damage(key(fmt.Sprint(i), 0), nil)
		}
		birch.recount()
		w.pass(time.Minute)
		var publishing sync.WaitGroup
		defer publishing.Wait()
		// Each region splits when it first reads, and amber again when it looks for the lost items.
		splitOnRead := func(r *region, points map[bool]byte) {
			hook := func(q machine.DigestRequest) {
				repairing := len(q.Wanted) > 0
				if at, ok := points[repairing]; ok {
					delete(points, repairing)
					publish := r.split(at)
					publishing.Go(func() { w.pass(time.Second); publish() })
				}
			}
			r.beforeDigest.Store(&hook)
		}
		splitOnRead(amber, map[bool]byte{false: 0x80, true: 0x40})
		splitOnRead(birch, map[bool]byte{false: 0xa0})
		repairer := amber.coordinator().Repairer()
		run, err := repairer.Verify(t.Context(), tableName, "")
		for err == nil && !run.Done {
			run, err = repairer.Verify(t.Context(), tableName, run.Run)
		}
		amber.must(err)
		if got := run.Results[0]; got.Failure != "" || got.Items != 100 || got.Remote != 10 || got.Local != 0 {
			t.Errorf("want 100 items compared and 10 repaired: %+v", got)
		}
		if table, _ := amber.table(); len(table.Partitions) != 3 {
			t.Errorf("amber has %d partitions, want 3", len(table.Partitions))
		}
	}, comparing(&m, func(c *config) { c.CompareEvery = -1 }))
}

func TestRollbackIsDetectedAfterASplit(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found(three[:2]...)
		copied := w.regions["birch"].backup()
		w.writeRange("amber", 0, 99, "v")
		w.converged()
		w.pass(5 * time.Second) // the cursor is stored
		joined := w.member("amber", "birch").Version
		w.regions["amber"].split(0x80)()
		w.converged()
		w.restoreBackup("birch", copied)
		w.await("the rollback to be noticed", func() bool { return w.member("amber", "birch").Version != joined })
		w.await("the backfill", w.settled)
		w.converged()
	}, withoutCheckpoints)
}

func TestBackfillContinuesInBothChildren(t *testing.T) {
	const items = 6000
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found("amber")
		amber, birch := w.regions["amber"], w.regions["birch"]
		w.writeRange("amber", 1, items, strings.Repeat("v", 2000))
		w.await("the link", func() bool { return amber.coordinator().Metrics().Links["birch"] })
		amber.must(amber.coordinator().Tables().AddReplica(t.Context(), tableName, "birch", schema.Overrides{}))
		// Batches are accepted in any order, so the cursor may trail them by a window: 4 MiB of items.
		const window = 2200
		accepted := func() int { return int(birch.incoming().Accepted) }
		for start := time.Now(); accepted() < items/2 && time.Since(start) < time.Minute; {
			w.pass(10 * time.Millisecond)
		}
		birch.setRefuse(true)
		w.writeRange("amber", 1, 20, "")
		w.pass(5 * time.Second)
		done, before := accepted(), birch.merged()
		if done < items/2 || done >= items {
			t.Fatalf("the backfill had sent %d items before the split", done)
		}
		amber.split(0x10)()
		amber.split(0xf0)()
		w.pass(5 * time.Second) // the parent's last retries are refused
		birch.setRefuse(false)
		w.await("the backfill", w.settled)
		w.converged()
		if sent := birch.merged() - before; sent > items-done+window {
			t.Errorf("%d remaining items were sent as %d: the scan began again", items-done, sent)
		}
	})
}

func TestDrainWaitsForTheChildren(t *testing.T) {
	inWorld(t, three[:2], func(t *testing.T, w *world) {
		w.found(three[:2]...)
		amber, birch := w.regions["amber"], w.regions["birch"]
		w.pass(5 * time.Second) // the end of the backfill is stored
		birch.setRefuse(true)
		w.writeRange("amber", 0, 99, "v")
		publish := amber.split(0x80)
		amber.must(birch.coordinator().Tables().RemoveReplica(t.Context(), tableName, "amber"))
		w.pass(10 * time.Second)
		publish()
		w.await("the drain to count its backlog", func() bool { return w.member("amber", "amber").Drain.Report.Unsent == 100 })
		birch.setRefuse(false)
		w.await("the replica to be deleted", func() bool { _, ok := amber.table(); return !ok })
		w.converged()
	})
}
