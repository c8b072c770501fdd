package archiver_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// awaitParentsReleased waits until no retired partition on the node has a journal consumer.
func (r *rig) awaitParentsReleased() {
	r.Helper()
	r.d.Await("the retired partitions to lose their consumers", func() bool {
		for _, n := range r.node.Clusters().Nodes() {
			for _, g := range n.Host().Groups() {
				if s := g.Machine().Journal(); s.Retired() && len(s.Consumers) > 0 {
					return false
				}
			}
		}
		return true
	})
}

func (r *rig) verifyStored() {
	r.Helper()
	report, err := r.node.Backups().Archive().Verify(r.ctx, r.manifest())
	if err != nil || len(report.Problems) > 0 || report.Records == 0 {
		r.Errorf("verification: %+v, %v", report, err)
	}
}

func TestEverySecondRestoresAcrossSplits(t *testing.T) {
	archiver.ShortenDays(t, time.Hour)
	o := threeNodes
	o.Partitions = 1
	run(t, o, func(r *rig) {
		r.put(20, "before")
		r.enable(0)
		before := r.mark()
		stop := r.at("eu-2").count(150 * time.Millisecond)
		time.Sleep(time.Second)
		r.node.Split(orders)
		time.Sleep(time.Second)
		r.failUploads("/changes/") // two generations wait for their parents
		for range 2 {
			r.node.Split(orders)
			time.Sleep(time.Second)
		}
		writes := stop()
		r.put(10, "after")
		if w := r.window(); w.Latest.After(writes[len(writes)-1].began) || len(w.Gaps) > 0 {
			r.Errorf("while the store is down, the window is %+v", w)
		}
		r.healStore()
		r.check(before, r.mark())
		r.awaitParentsReleased()
		r.checkEverySecond(writes)
		r.checkNoGaps()
		r.verifyStored()

		r.put(5, "last")
		want := r.scan(orders)
		r.deleteTable()
		r.expect("the system backup", r.readBackup(r.systemBackup()), want)
	})
}

func TestScansContinueThroughSplits(t *testing.T) {
	archiver.ShortenDays(t, time.Hour)
	o := oneNode
	o.Partitions = 1
	run(t, o, func(r *rig) {
		r.put(12, strings.Repeat("x", 200<<10))
		// Each scan uploads its first block from the parent, and then waits.
		var blocks atomic.Int32
		proceed := make(chan struct{})
		r.d.Store.SetFault(func(ctx context.Context, op objstore.Op, key string) error {
			if op != objstore.OpPut || !strings.Contains(key, "/snapshots/") {
				return nil
			}
			blocks.Add(1)
			select {
			case <-proceed:
			case <-ctx.Done():
			}
			return ctx.Err()
		})
		_, err := r.service().EnablePITR(r.ctx, orders, 0)
		r.must(err)
		running, before := r.create(), r.mark()
		r.d.Await("both scans to begin", func() bool { return blocks.Load() >= 2 })
		r.put(4, "in the parent")
		r.node.Split(orders)
		r.put(8, "in the children")
		between := r.mark()
		r.node.Split(orders)
		r.remove("k0", "k11")
		time.Sleep(25 * time.Second) // the archiver adopts the parents meanwhile
		close(proceed)
		r.expect("the backup", r.readBackup(running), before.want)
		r.check(before, between, r.mark())
		r.checkNoGaps()
		r.awaitParentsReleased()
	})
}

func TestRetiredPartitionsExpire(t *testing.T) {
	archiver.ShortenDays(t, 20*time.Second)
	run(t, oneNode, func(r *rig) {
		r.enable(1)
		r.put(8, "in the parents")
		r.node.Split(orders)
		r.put(4, "in the children")
		retired := func() (found []archive.Partition) {
			for _, p := range r.manifest().Partitions {
				if p.Retired != 0 {
					found = append(found, p)
				}
			}
			return found
		}
		r.d.Await("the manifest to list the parents", func() bool { return len(retired()) == len(r.node.Stored(orders).Retired) })
		var objects []string
		for _, p := range retired() {
			for _, ref := range p.Changes.Recent {
				objects = append(objects, ref.ID)
			}
		}
		r.d.Await("the parents to expire", func() bool { return len(retired()) == 0 })
		r.d.Await("their changes to be deleted", func() bool { return len(r.objects(objects[0])) == 0 })
		r.put(2, "later")
		r.check(r.mark())
		r.checkNoGaps()
		r.verifyStored()
	})
}

// The restored disk splits the same parents again, but after other writes.
func TestRollbackOfASplitIsAGap(t *testing.T) {
	archiver.ShortenDays(t, time.Hour)
	runWithClone(t, func(r *rig, c *clone) {
		r.enable(0)
		r.put(3, "before")
		before := r.mark()
		c.copyDisk(r)
		r.put(6, "undone")
		r.node.Split(orders)
		r.awaitParentsReleased()
		r.d.Stop("eu")
		restored := r.start("clone")
		restored.put(2, "after")
		restored.node.Split(orders)
		r.d.Await("the gap to end", func() bool {
			gaps := restored.window().Gaps
			return len(gaps) == 1 && !gaps[0].To.IsZero()
		})
		restored.check(before, restored.mark())
	})
}

func TestStrongTableSplitsAndMoves(t *testing.T) {
	archiver.ShortenDays(t, time.Hour)
	o := threeRegions
	o.Partitions = 1
	run(t, o, func(eu *rig) {
		eu.node.MakeStrong(orders, "us", "ap")
		eu.put(8, "before")
		eu.enable(0)
		before := eu.mark()
		eu.node.Split(orders)
		eu.at("us").put(6, "after one split")
		between := eu.mark()
		eu.awaitParentsReleased()
		eu.failUploads(".parts")
		running := eu.create()
		eu.put(5, "before the second split")
		eu.node.Split(orders)
		eu.put(4, "after two splits")
		after := eu.mark()
		eu.deleteReplicas("us", "ap")
		eu.awaitMoved()
		eu.put(3, "after the move")
		eu.node.Split(orders)
		eu.healStore()
		eu.expect("the backup", eu.readBackup(running), between.want)
		eu.awaitParentsReleased()
		eu.check(before, between, after, eu.mark())
		eu.checkNoGaps()
	})
}
