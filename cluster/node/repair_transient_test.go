package node_test

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
)

// withLogDisks runs a test on a region that has an item, and its logs in memory.
func withLogDisks(t *testing.T, ids []cluster.NodeID, test func(*region, map[cluster.NodeID]*memfs.FS)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		disks := map[cluster.NodeID]*memfs.FS{"a": memfs.New(), "b": memfs.New(), "c": memfs.New()}
		r.configure = func(c *node.Config) { c.MemoryBudget, c.LogSegmentBytes, c.LogFS = 32<<20, 256<<10, disks[c.ID] }
		r.start(len(ids), ids...)
		r.table("a", "orders")
		r.put("a", "orders", "k", "v")
		test(r, disks)
	})
}

func failReads(disk *memfs.FS, count int64, err error) {
	var failed atomic.Int64
	disk.Intercept(func(op memfs.Op) error {
		if op.Kind == memfs.Read && failed.Add(1) <= count {
			return err
		}
		return nil
	})
}

func TestReadErrorsAtTheStart(t *testing.T) {
	withLogDisks(t, abc[:1], func(r *region, disks map[cluster.NodeID]*memfs.FS) {
		r.stop("a")
		failReads(disks["a"], 1, syscall.ENOMEM)
		if _, err := r.open("a", 1); !errors.Is(err, syscall.ENOMEM) {
			r.t.Fatalf("the node opens with %v", err)
		}
		failReads(disks["a"], 1, syscall.EIO)
		if r.start(1, "a"); r.finding("a").File != "" {
			r.t.Errorf("one failed read causes the finding %+v", r.finding("a"))
		}
		for i := range 4 {
			r.stop("a")
			failReads(disks["a"], 5, syscall.EIO)
			if i == 3 { // a device that keeps failing is offered for a rebuild first
				r.admitted("a", r.standIn("a", 1), time.Minute)
			}
			r.start(1, "a")
			r.awaitFinding("a", finding.Repaired)
		}
		if got := r.get("a", "orders", "k"); got != "v" {
			r.t.Errorf("the item is %q", got)
		}
	})
}

func TestTwoStandInsReturnToTheirFiles(t *testing.T) {
	withLogDisks(t, abc, func(r *region, disks map[cluster.NodeID]*memfs.FS) {
		r.stop("b")
		r.stop("c")
		ended := map[cluster.NodeID]<-chan error{}
		for _, id := range abc[1:] {
			failReads(disks[id], 1<<30, syscall.EIO)
			ended[id] = r.standIn(id, 3)
		}
		r.awaitFinding("c", finding.Blocked)
		disks["b"].Intercept(nil)
		disks["c"].Intercept(nil)
		for _, id := range abc[1:] {
			r.admitted(id, ended[id], 3*time.Minute)
		}
		r.start(3, "b", "c")
		for _, id := range abc[1:] {
			if len(r.setAside(id)) > 0 {
				r.t.Errorf("node %s is being rebuilt", id)
			}
			r.awaitFinding(id, finding.Repaired)
			if got := r.get(id, "orders", "k"); got != "v" {
				r.t.Errorf("the item is %q", got)
			}
		}
	})
}
