package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
)

func TestPlanRecovery(t *testing.T) {
	holding := func(id cluster.NodeID, term, last uint64) *recovery.Inventory {
		c := recovery.Copy{Group: 7, Peer: cluster.PeerID{Node: id}, TableID: "t", Lo: []byte("h"), Hi: []byte("p"), Term: term, Last: last}
		return &recovery.Inventory{Node: id, Copies: []recovery.Copy{c}}
	}
	plan := node.PlanRecovery([]*recovery.Inventory{holding("a", 2, 90), holding("b", 3, 20), holding("c", 3, 21), holding("d", 3, 19)}, nil)
	for table, want := range map[string]string{"t": "-h[] h-p[c] p-[] ", "absent": "-[] "} {
		got := ""
		for _, p := range node.RecoveredPartitions(plan, table) {
			got += fmt.Sprintf("%s-%s%v ", p.Lo, p.Hi, p.Nodes())
		}
		if got != want {
			t.Errorf("table %s has partitions %q, want %q", table, got, want)
		}
	}
}

func TestApplyRecoveryResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, abc...)
		r.table("a", "orders")
		r.put("b", "orders", "0", "kept")
		time.Sleep(time.Second)
		r.stopAll()

		c := r.disk("a")
		c.ID, c.Region = "a", "eu"
		inv, err := node.Inspect(c)
		if err != nil {
			t.Fatal(err)
		}
		first := node.PlanRecovery([]*recovery.Inventory{inv}, nil)
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		if err := node.ApplyRecovery(ctx, c, first, func(*catalog.Txn) bool { interrupt(); return false }); !errors.Is(err, context.Canceled) {
			t.Fatalf("the interrupted recovery ends with %v", err)
		}
		if n, err := r.open("a", 3); err == nil {
			t.Fatal("a half-recovered node opens", n.Close())
		}
		// A superseded plan, as a stale catalog may show it, must have no effect.
		second := node.PlanRecovery([]*recovery.Inventory{inv}, first)
		for _, plan := range []*catalog.Recovery{first, second, first} {
			if err := node.ApplyRecovery(t.Context(), c, plan, func(*catalog.Txn) bool { return false }); err != nil {
				t.Fatal(err)
			}
		}
		r.start(3, "a")
		if got, id := r.get("a", "orders", "0"), r.nodes["a"].Catalog().State().Region.ID; got != "kept" || id != second.ID {
			t.Errorf("cluster %s has %q, want %s and the item", id, got, second.ID)
		}
	})
}
