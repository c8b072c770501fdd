package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// disk is that of a node which can reach the others.
func (r *region) disk(id cluster.NodeID) node.Config {
	host, _ := r.place(id)
	return node.Config{Dir: r.dirs[id], Keys: r.keys[id], Dial: r.net.Dialer(host), LogSegmentBytes: logSegmentBytes}
}

// recover rebuilds a region from one node's disk.
func (r *region) recover(id cluster.NodeID) *recovery.Assessment {
	r.t.Helper()
	var agreed *recovery.Assessment
	done, err := node.Recover(r.t.Context(), r.disk(id), func(what *recovery.Assessment) error {
		agreed = what
		return nil
	})
	if err != nil {
		r.t.Fatalf("recover from the disk of node %s: %v", id, err)
	}
	if agreed == nil || agreed.Region != "eu" || agreed.Node != id {
		r.t.Errorf("somebody was asked to agree to %+v", agreed)
	}
	return done
}

// TestRecover rebuilds a region from one of its three disks. New nodes can join it, and the old nodes cannot
// disturb it.
func TestRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		for i := range 30 {
			r.put("b", "orders", fmt.Sprint(i), "kept")
		}
		time.Sleep(time.Second)
		old := r.nodes["c"].Catalog().State().Region.ID
		r.stopAll()
		before := map[cluster.NodeID]string{"a": r.dirs["a"], "b": r.dirs["b"]}

		declined := errors.New("declined")
		if _, err := node.Recover(t.Context(), r.disk("c"), func(*recovery.Assessment) error { return declined }); !errors.Is(err, declined) {
			t.Errorf("a recovery that nobody wants: %v", err)
		}
		r.start(3, "b", "c") // which changed nothing
		r.put("c", "orders", "0", "kept")
		time.Sleep(time.Second)
		r.stopAll()

		done := r.recover("c")
		var items int64
		for _, p := range done.Partitions {
			if items += p.Items; p.Table != "orders" || p.Missing || p.Behind || p.Last == 0 || p.Written.IsZero() {
				t.Errorf("a partition of which all was here: %+v", p)
			}
		}
		if items != 30 || len(done.Partitions) != 3 || fmt.Sprint(done.Others) != "[a b]" {
			t.Errorf("recovered %+v", done)
		}

		r.start(3, "c")
		if s := r.nodes["c"].Catalog().State(); s.Region.ID == old || len(s.Nodes) != 1 {
			t.Errorf("the region is %+v with the nodes %v", s.Region, s.NodeIDs())
		}
		for i := range 30 {
			if got := r.get("c", "orders", fmt.Sprint(i)); got != "kept" {
				t.Errorf("item %d is %q", i, got)
			}
		}
		r.put("c", "orders", "0", "new")

		r.seed = gossipOn("c")
		r.refused("a", "region eu was recovered without node a")
		forget(t, r.dirs["b"], "regionId") // which an older version did not write
		r.refused("b", "region eu was recovered without node b")
		r.dirs["a"], r.dirs["b"] = "", ""
		r.start(3, "a", "b")
		<-time.After(2 * time.Minute)
		for _, id := range abc {
			if err := r.nodes[id].Ready(); err != nil {
				t.Errorf("node %s is not ready: %v", id, err)
			}
			if got := r.get(id, "orders", "0"); got != "new" {
				t.Errorf("node %s reads %q", id, got)
			}
		}
		table, _ := r.nodes["a"].Router().Table("orders")
		for _, p := range table.Partitions {
			if len(p.Peers) != 3 {
				t.Errorf("a partition has the peers %v", p.Peers)
			}
		}
		r.dirs["a"], r.dirs["b"] = before["a"], before["b"]
	})
}

// TestRecoverIsInterrupted checks that a partly recovered node does not start.
func TestRecoverIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		r.put("b", "orders", "k", "kept")
		time.Sleep(time.Second)
		r.stopAll()

		ctx, cancel := context.WithCancel(t.Context())
		if _, err := node.Recover(ctx, r.disk("c"), func(*recovery.Assessment) error { cancel(); return nil }); err == nil {
			t.Error("an interrupted recovery is said to be done")
		}
		if _, err := r.open("c", 3); err == nil || !strings.Contains(err.Error(), "run roundtable recover again") {
			t.Errorf("the node starts after a recovery that was interrupted: %v", err)
		}
		forget(t, r.dirs["c"], "cluster")
		r.recover("c")
		r.clusters = map[cluster.NodeID]string{"c": "other"} // as the older version was told
		r.start(3, "c")
		if got := r.get("c", "orders", "k"); got != "kept" {
			t.Errorf("the node reads %q", got)
		}
		<-time.After(time.Minute)
		r.stop("c")
		third := r.disk("c")
		third.Cluster = "third"
		if _, err := node.Recover(t.Context(), third, func(*recovery.Assessment) error { return nil }); err != nil {
			t.Fatal(err)
		}
		if _, err := r.open("c", 3); err == nil || !strings.Contains(err.Error(), "belongs to cluster third, not to cluster other") {
			t.Errorf("the region was given another name of its deployment: %v", err)
		}
	})
}

// TestRecoverAPart recovers from a disk that has no copy of some partitions. Other regions have replicas of one of
// its tables.
func TestRecoverAPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(5, "a", "b", "c", "d", "e")
		r.table("a", "orders")
		for i := range 100 {
			r.put("b", "orders", fmt.Sprint(i), "kept")
		}
		member := catalog.Member{Version: hlc.Version{Time: hlc.FromMillis(time.Now().UnixMilli()), Region: "us"}, Present: true, Status: catalog.ReplicaActive}
		shared := &catalog.Global{ID: "shared", Members: map[string]catalog.Member{"eu": member, "us": member}}
		if _, err := r.nodes["a"].CreateTable(t.Context(), schema.Table{
			Name: "shared", Partition: schema.KeyAttribute{Name: "id", Kind: item.S},
		}, shared); err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Minute)
		r.stopAll()

		if _, err := node.Recover(t.Context(), r.disk("e"), nil); err == nil || !strings.Contains(err.Error(), "no copy of the region's catalog") {
			t.Errorf("a disk without the catalog: %v", err)
		}
		done := r.recover("a")
		var items int64
		missing := 0
		for _, p := range done.Partitions {
			if p.Table == "orders" {
				items += p.Items
			}
			if p.Missing {
				missing++
			}
		}
		if missing == 0 || missing == len(done.Partitions) || items == 0 || items == 100 {
			t.Errorf("%d of %d partitions are missing, and there are %d items", missing, len(done.Partitions), items)
		}

		r.start(3, "a")
		var kept int64
		for i := range 100 {
			if r.get("a", "orders", fmt.Sprint(i)) == "kept" {
				kept++
			}
			r.put("a", "orders", fmt.Sprint(i), "new")
		}
		if kept != items {
			t.Errorf("%d items are there, want %d", kept, items)
		}
		got := r.nodes["a"].Catalog().State().Tables["shared"]
		if self := got.Global.Members["eu"]; got.Status != catalog.Creating || self.Status != catalog.ReplicaCreating || !self.Version.Newer(member.Version) {
			t.Errorf("the table that another region has is %s, and this region's replica %+v", got.Status, self)
		}
	})
}

// TestRecoverWhatLives attempts a recovery while the other nodes have a quorum, and would be removed by it.
func TestRecoverWhatLives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		time.Sleep(time.Second)
		r.stop("c")
		_, err := node.Recover(t.Context(), r.disk("c"), func(*recovery.Assessment) error {
			t.Error("somebody is asked to agree")
			return nil
		})
		if err == nil || !strings.Contains(err.Error(), "region eu is not lost") {
			t.Errorf("a region that lives is recovered: %v", err)
		}
		r.start(3, "c")
		r.put("c", "orders", "k", "kept")
	})
}

// TestRecoverNeedsTheDisk checks that a running node is not modified.
func TestRecoverNeedsTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(1, "a")
		_, err := node.Recover(t.Context(), r.disk("a"), func(*recovery.Assessment) error {
			t.Error("somebody is asked to agree")
			return nil
		})
		if err == nil || !strings.Contains(err.Error(), "which must not be running") {
			t.Errorf("a disk that is in use: %v", err)
		}
		if _, err := node.Recover(t.Context(), node.Config{Dir: t.TempDir()}, nil); err == nil {
			t.Error("an empty directory was recovered")
		}
	})
}
