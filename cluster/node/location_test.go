package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/internal/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// withOutdatedCopy runs a test on a region whose node c has run since its directory was copied.
func withOutdatedCopy(t *testing.T, test func(r *region, copied string)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.configure = func(c *node.Config) { c.Host = "host" }
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.stop("c")
		copied := r.copyDirOf("c")
		r.start(3, "c")
		r.put("c", "orders", "k", "later")
		time.Sleep(5 * time.Second) // until both other nodes know of the restart
		test(r, copied)
		if got := r.get("c", "orders", "k"); got != "later" {
			t.Errorf("node c reads %q", got)
		}
	})
}

func (r *region) copyDirOf(id cluster.NodeID) string {
	copied := r.t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(r.dirs[id])); err != nil {
		r.t.Fatal(err)
	}
	return copied
}

func (r *region) expectKnownCopy(id cluster.NodeID) {
	r.t.Helper()
	n, err := r.open(id, 3)
	if err == nil {
		_ = n.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "roundtable detach") {
		r.t.Fatalf("the copy opens with %v", err)
	}
}

func TestRefusedCopyWaitsForTheOperator(t *testing.T) {
	withOutdatedCopy(t, func(r *region, copied string) {
		r.dirs["c"], r.places["c"] = copied, "x"
		r.refused("c", "in use at c:7000")
		r.stop("c")
		r.expectKnownCopy("c")
		override := filepath.Join(copied, "not-a-copy")
		if err := os.WriteFile(override, nil, 0o600); err != nil {
			r.t.Fatal(err)
		}
		r.start(3, "c")
		if _, err := os.Stat(override); err == nil {
			r.t.Error("the override remains")
		}
	})
}

func TestOutdatedCopyIsRefusedWhileItsNodeIsDown(t *testing.T) {
	withOutdatedCopy(t, func(r *region, copied string) {
		r.stop("c")
		current := r.copyDirOf("c")
		r.dirs["c"], r.places["c"] = copied, "x"
		r.refused("c", "has seen a later state")
		r.expectKnownCopy("c")
		r.dirs["c"], r.places["c"] = current, "y" // a move
		r.start(3, "c")
	})
}

// A pod whose volume was restored has a new address, but the same location.
func TestOutdatedCopyInPlaceIsARollback(t *testing.T) {
	withOutdatedCopy(t, func(r *region, copied string) {
		r.stop("c")
		if err := os.RemoveAll(r.dirs["c"]); err != nil {
			r.t.Fatal(err)
		}
		if err := os.Rename(copied, r.dirs["c"]); err != nil {
			r.t.Fatal(err)
		}
		r.places["c"] = "x"
		r.start(3, "c")
	})
}

func TestOutdatedCopyInARestoredRegionIsARollback(t *testing.T) {
	withOutdatedCopy(t, func(r *region, copied string) {
		r.stopAll()
		r.dirs = map[cluster.NodeID]string{"a": r.copyDirOf("a"), "b": r.copyDirOf("b"), "c": copied}
		r.seed, r.places = gossipOn("p"), map[cluster.NodeID]string{"a": "p", "b": "q", "c": "r"}
		r.start(3, "a", "b", "c")
		time.Sleep(10 * time.Second)
	})
}

// A pod's volume can be attached elsewhere while the old pod still answers.
func TestDuplicateAtTheSameLocationStartsOnceTheOtherHasStopped(t *testing.T) {
	withOutdatedCopy(t, func(r *region, _ string) {
		r.stop("c")
		old, link := r.dirs["c"], filepath.Join(r.t.TempDir(), "data")
		r.dirs["c"] = link
		mount := func(dir string) {
			if err := errors.Join(os.RemoveAll(link), os.Symlink(dir, link)); err != nil {
				r.t.Fatal(err)
			}
		}
		mount(old)
		r.start(3, "c")
		time.Sleep(5 * time.Second)
		synctest.Wait()
		attached := r.copyDirOf("c")
		mount(attached)
		r.places["c"] = "x"
		r.refused("c", "in use at c:7000")
		mount(old)
		r.stop("c")
		mount(attached)
		r.start(3, "c")
	})
}

func TestMoveWithoutAQuorumIsAcceptedLater(t *testing.T) {
	withOutdatedCopy(t, func(r *region, _ string) {
		r.stopAll()
		r.dirs["c"], r.places["c"] = r.copyDirOf("c"), "x"
		r.start(3, "c")
		r.start(3, "a", "b")
		time.Sleep(30 * time.Second)
		synctest.Wait()
		snapshot := r.copyDirOf("c")
		r.put("c", "orders", "other", "after the snapshot")
		time.Sleep(5 * time.Second)
		r.stop("c")
		if err := errors.Join(os.RemoveAll(r.dirs["c"]), os.Rename(snapshot, r.dirs["c"])); err != nil {
			r.t.Fatal(err)
		}
		r.places["c"] = "y"
		r.start(3, "c")
	})
}

// A node that missed a restart remembers the copy's incarnation instead.
func TestIncarnationOfACopyDoesNotOutdateTheNode(t *testing.T) {
	f := datadir.Record{Boot: 4, MovedAfter: 2}
	f.Starts = []datadir.Start{{Boot: 2, Process: 2, Position: 10}, {Boot: 3, Process: 3, Position: 20}, {Boot: 4, Process: 4, Position: 20}}
	for seen, want := range map[transport.Life]bool{
		{Boot: 2, Process: 9, Position: 30}: false,
		{Boot: 2, Process: 2, Position: 20}: false,
		{Boot: 2, Process: 2, Position: 21}: true,
		{Boot: 3, Process: 9}:               true,
		{Boot: 5, Process: 9}:               true,
	} {
		if got := f.OutdatedBy(seen, 20); got != want {
			t.Errorf("%+v: got %v", seen, got)
		}
	}
}
