package recovery

import (
	"fmt"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestRewriteChangesTheRegionIDLast(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutRegion(&catalog.Region{ID: "old"})
		})
		rb := NewRebuilder(RebuilderOptions{ID: "a", Identity: clustertest.Identity(t)})
		clustertest.Must(t, rb.opts.Identity.Update(func(f *datadir.Record) { f.Recovering = "new" }))
		for _, want := range []string{"old", "new"} {
			clustertest.Update(t, c, func(x *catalog.Txn) {
				rb.rewrite(x)
			})
			if got := c.State().Region.ID; got != want {
				t.Errorf("region id = %v, want %v", got, want)
			}
			if got, want := fmt.Sprint(c.State().Groups[cluster.CatalogGroup].Nodes()), "[a]"; got != want {
				t.Errorf("peers = %q, want %q", got, want)
			}
		}
		if s := c.State(); len(s.Nodes) != 1 || len(s.Region.LeftStores) != 2 || !slices.Contains(s.Region.Former, "old") {
			t.Errorf("the lost nodes are not excluded: %v, %+v", s.NodeIDs(), s.Region)
		}
	})
}

// A fast clock leaves member versions in the future, where they must not pass for this recovery's.
func TestRejoinRenewsAFutureMembershipOnce(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		g := &catalog.Global{ID: "global", Members: map[string]catalog.Member{"birch": {Present: true, Status: catalog.ReplicaActive}}}
		g.Invite("amber", "amber", 2000)
		before := g.Members["amber"].Version
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutTable(&catalog.Table{Table: schema.Table{ID: "id", Name: "orders"}, Status: catalog.Creating, Global: g, Partial: true})
		})
		rb := NewRebuilder(RebuilderOptions{Region: "amber"})
		rb.begun = 1000
		for _, want := range []int{1, 0} {
			clustertest.Update(t, c, func(x *catalog.Txn) {
				if got := rb.rejoin(x, 10); got != want {
					t.Errorf("rejoined %d tables, want %d", got, want)
				}
			})
		}
		if got := c.State().Tables["orders"]; !got.Global.Members["amber"].Version.Newer(before) || !got.Partial || got.Global.Members["amber"].Again {
			t.Errorf("the table is %+v with %+v", got, got.Global)
		}
	})
}

func TestBeginPlanKeepsOnlyTheBestCopies(t *testing.T) {
	a, b := cluster.PeerID{Node: "a"}, cluster.PeerID{Node: "b"}
	plan := Plan([]*Inventory{
		{Node: "a", Copies: []Copy{{Group: 5, Peer: a, Term: 2}, {Group: 6, Peer: a, Term: 1}}},
		{Node: "b", Copies: []Copy{{Group: 5, Peer: b, Term: 1}, {Group: 6, Peer: b, Term: 2}}},
	}, nil)
	id, peers := clustertest.Identity(t), make([]host.Survivor, 3)
	for i := range peers {
		peers[i].Group, peers[i].Peer = cluster.GroupID(5+i), a
	}
	clustertest.Must(t, BeginPlan(id, plan, peers))
	for _, p := range peers {
		if p.Discard == (p.Group == 5) {
			t.Errorf("group %v: discard = %t", p.Group, p.Discard)
		}
	}
	if got := id.Read().Recovering; got != plan.ID {
		t.Errorf("recovery in progress = %v, want %v", got, plan.ID)
	}
}

func TestPlanCoversTheKeySpaceOnce(t *testing.T) {
	part := func(id, parent cluster.GroupID, lo, hi string) Copy {
		return Copy{Group: id, Parent: parent, TableID: "t", Lo: []byte(lo), Hi: []byte(hi)}
	}
	root, left, right := part(2, 0, "", ""), part(3, 2, "", "m"), part(4, 2, "m", "")
	retired := root
	retired.Split = &catalog.Split{Key: []byte("m"), Left: 3, Right: 4}
	for name, c := range map[string]struct {
		copies []Copy
		want   string
	}{
		"split":                       {[]Copy{retired, left, right}, "3:-m 4:m- "},
		"child lost":                  {[]Copy{retired, left}, "3:-m 0:m- "},
		"stale parent":                {[]Copy{root, left, right}, "3:-m 4:m- "},
		"stale parent, child lost":    {[]Copy{root, left}, "2:- "},
		"stale by two generations":    {[]Copy{root, left, right, part(5, 4, "m", "t"), part(6, 4, "t", "")}, "3:-m 5:m-t 6:t- "},
		"stale child, its child lost": {[]Copy{retired, left, right, part(6, 4, "t", "")}, "3:-m 4:m- "},
	} {
		got := ""
		for _, p := range Partitions(Plan([]*Inventory{{Node: "a", Copies: c.copies}}, nil), "t") {
			got += fmt.Sprintf("%d:%s-%s ", p.Group, p.Lo, p.Hi)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestBeginPlanKeepsTheChildrenOfAChosenCopy(t *testing.T) {
	a := cluster.PeerID{Node: "a"}
	plan := Plan([]*Inventory{{Node: "a", Copies: []Copy{{Group: 5, Peer: a}}}}, nil)
	peers := []host.Survivor{{Group: 6, Peer: a, Parent: 5}, {Group: 7, Peer: a, Parent: 4}}
	clustertest.Must(t, BeginPlan(clustertest.Identity(t), plan, peers))
	if peers[0].Discard || !peers[1].Discard {
		t.Errorf("discards the child: %t, an unrelated peer: %t", peers[0].Discard, peers[1].Discard)
	}
}
