package node_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// A skewed wall clock on one node after another, including the leader, does not affect the stored timestamps.
func TestWrongWallClocks(t *testing.T) {
	for _, off := range []time.Duration{365 * 24 * time.Hour, -time.Hour} {
		t.Run(off.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRegion(t)
				defer r.stopAll()
				var wrong atomic.Value
				wrong.Store(cluster.NodeID("a"))
				r.wall = func(id cluster.NodeID) time.Time {
					if wrong.Load() == id {
						return time.Now().Add(off)
					}
					return time.Now()
				}
				r.start(3, "a", "b", "c")
				r.table("a", "orders")
				for i := range 9 {
					id := []cluster.NodeID{"a", "b", "c"}[i%3]
					wrong.Store(id)
					r.stampedRight(id, fmt.Sprint(i))
					time.Sleep(5 * time.Second)
				}
				for id, n := range r.nodes {
					s := n.StatusCollector.Local().Clock
					if want := map[bool]time.Duration{true: off}[id == "c"]; (s.Offset - want).Abs() > 100*time.Millisecond {
						t.Errorf("node %s reports %+v", id, s)
					}
				}
				created := r.nodes["b"].Catalog().State().Tables["orders"].CreatedMillis
				if age := time.Since(time.UnixMilli(created)); age < 0 || age > 10*time.Minute {
					t.Errorf("the table was created %v ago", age)
				}
			})
		})
	}
}

// All nodes restart with fast clocks, and get the time of a linked region only after they have connected to each other.
func TestRestartWaitsForTheTimeOfLinkedRegions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "orders")
		err := r.nodes["a"].Catalog().Update(t.Context(), func(txn *catalog.Txn) error {
			txn.PutRemote(&catalog.Remote{Region: "us", ID: "id"})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		r.stopAll()

		r.wall = func(cluster.NodeID) time.Time { return time.Now().Add(5 * time.Hour) }
		r.configure = func(c *node.Config) { c.Clock = clock.Tuning{Every: time.Second, JumpDelay: time.Second} }
		var starting sync.WaitGroup
		for _, id := range []cluster.NodeID{"a", "b", "c"} {
			n, err := r.open(id, 3)
			if err != nil {
				t.Fatal(err)
			}
			r.nodes[id] = n
			starting.Go(func() {
				time.Sleep(2 * time.Second)
				n.RegionClock().RecordRemote("us", clock.Reading{Time: time.Now(), Wall: time.Now()})
			})
			starting.Go(func() {
				if err := n.Start(t.Context()); err != nil {
					t.Errorf("start %s: %v", id, err)
				}
			})
		}
		starting.Wait()
		time.Sleep(10 * time.Second)
		for id := range r.nodes {
			r.stampedRight(id, string(id))
		}
	})
}

// stampedRight puts an item and checks the time in its version.
func (r *region) stampedRight(at cluster.NodeID, id string) {
	r.t.Helper()
	n := r.nodes[at]
	table, _ := n.Router().Table("orders")
	it, k := key(r.t, table, id)
	result, err := n.Router().Execute(context.Background(), table, &command.Command{Kind: command.Put, Key: k, Item: item.Encode(it)})
	if err != nil || result.Err != nil {
		r.t.Fatalf("put at %s: %v %v", at, err, result.Err)
	}
	if ahead := time.Until(time.UnixMilli(result.Version.Time.Millis())); ahead.Abs() > time.Second {
		r.t.Errorf("put at %s has a version %v ahead", at, ahead)
	}
}
