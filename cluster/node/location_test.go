package node_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/e2e/sparse"
	"github.com/roundtabledb/roundtable/storage/command"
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
	if err := sparse.CopyDir(copied, r.dirs[id]); err != nil {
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
		override := filepath.Join(copied, "not-a-copy")
		insist := func() {
			if err := os.WriteFile(override, nil, 0o600); err != nil {
				r.t.Fatal(err)
			}
		}
		r.expectKnownCopy("c")
		insist()
		r.refused("c", "in use at c:7000") // the original still runs
		r.stop("c")
		r.expectKnownCopy("c")
		insist()
		r.start(3, "c")
		if _, err := os.Stat(override); err == nil {
			r.t.Error("the override remains")
		}
	})
}

// A cloned machine has the settings of its original, and here also the same location.
func TestCloneAtAnotherAddressThanItAdvertisesStaysOut(t *testing.T) {
	withOutdatedCopy(t, func(r *region, _ string) {
		r.stop("c")
		r.places["c"], r.configure = "x", func(c *node.Config) { c.Host, c.Address = "host", "c:7000" }
		r.start(3, "c")
		clone := r.nodes["c"]
		table, _ := clone.Router().Table("orders")
		_, k := key(r.t, table, "k")
		ctx, cancel := context.WithTimeout(r.t.Context(), 30*time.Second)
		defer cancel()
		if _, err := clone.Router().Execute(ctx, table, &command.Command{Kind: command.Delete, Key: k}); err == nil {
			r.t.Error("the clone has deleted an item")
		}
		if address, ok := clone.AddressOf("a"); ok {
			r.t.Errorf("the clone would connect its strong tables to %s", address)
		}
		r.stop("c")
		r.places["c"] = "c"
		r.start(3, "c")
	})
}

func TestNodeConfirmsItsOwnIPAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.places["a"], r.configure = "10.0.0.9", func(c *node.Config) { c.Host, c.Gossip.Seeds = "host", nil }
		r.start(1, "a")
		r.stop("a")
		r.start(1, "a")
		time.Sleep(time.Second)
		if err := r.nodes["a"].CheckAddress(); err != nil {
			t.Error(err)
		}
	})
}

// A clone in another network can have its original's IP address.
func TestOnlyOtherNodesConfirmAnAddressInALargerRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.places["c"], r.configure = "10.0.0.9", func(c *node.Config) { c.Host = "host" }
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		r.put("c", "orders", "k", "v")
		r.stopAll()
		r.start(3, "c")
		time.Sleep(time.Minute)
		if r.nodes["c"].CheckAddress() == nil {
			t.Error("the node has confirmed its own address")
		}
		r.start(3, "a")
		if got := r.get("c", "orders", "k"); got != "v" {
			t.Errorf("node c reads %q", got)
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
	for seen, want := range map[transport.Incarnation]bool{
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

func TestRestartsOfACopyDoNotHideThatItIsOutdated(t *testing.T) {
	f := datadir.Record{MovedAfter: 2}
	for f.Boot < 50 {
		f.Boot++
		f.AddStart(datadir.Start{Boot: f.Boot, Process: f.Boot, Position: 10 * f.Boot})
	}
	for seen, want := range map[transport.Incarnation]bool{
		{Boot: 2, Process: 2, Position: 30}: false,
		{Boot: 2, Process: 2, Position: 31}: true,
		{Boot: 3, Process: 99}:              true,
		{Boot: 9, Process: 99}:              true,
		{Boot: 49, Process: 49}:             false,
	} {
		if got := f.OutdatedBy(seen, 500); got != want {
			t.Errorf("%+v: got %v", seen, got)
		}
	}
}

func TestSeedlessNodeRejoinsAtANewAddressButItsCopyDoesNot(t *testing.T) {
	if len(datadir.Fingerprints(os.DirFS("/"), t.TempDir())) == 0 {
		t.Skip("this system cannot tell a directory from its copy")
	}
	withOutdatedCopy(t, func(r *region, _ string) {
		r.stop("c")
		original := r.dirs["c"]
		r.configure = func(c *node.Config) { c.Host, c.Gossip.Seeds = "host", nil }
		r.dirs["c"] = r.copyDirOf("c")
		for _, r.places["c"] = range []string{"x", "y"} { // a second start must not trust the first
			r.start(3, "c")
			time.Sleep(10 * time.Second)
			if address, _ := r.nodes["a"].AddressOf("c"); address != "c:7000" {
				r.t.Errorf("the copy has joined at %s", address)
			}
			r.stop("c")
		}
		r.dirs["c"], r.places["c"] = original, "z"
		r.start(3, "c")
		r.put("c", "orders", "other", "after the move")
	})
}

// Here the directory stands for a clone that has its original's fingerprints. If it joined while b is down,
// the original and b could later form a quorum that knows nothing of the clone's writes.
func TestSeedlessNodeRejoinsOnlyOnceAllOthersRun(t *testing.T) {
	if len(datadir.Fingerprints(os.DirFS("/"), t.TempDir())) == 0 {
		t.Skip("this system cannot tell a directory from its copy")
	}
	withOutdatedCopy(t, func(r *region, _ string) {
		r.stop("c")
		r.stop("b")
		seeded := r.configure
		r.places["c"], r.configure = "x", func(c *node.Config) { c.Host, c.Gossip.Seeds = "host", nil }
		r.launch("c")
		time.Sleep(20 * time.Second)
		if address, _ := r.nodes["a"].AddressOf("c"); address != "c:7000" {
			r.t.Errorf("the node has joined at %s", address)
		}
		r.configure = seeded
		r.start(3, "b")
		time.Sleep(10 * time.Second)
		r.put("c", "orders", "other", "after the move")
	})
}
