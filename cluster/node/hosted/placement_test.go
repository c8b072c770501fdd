package hosted_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestAnOutageLeavesOneVoterPerRegion(t *testing.T) {
	run(t, func(d *deployment) {
		d.Start("a@ap", "a@eu", "a@us")
		d.Start("b@eu")
		d.stop("a@ap")
		time.Sleep(3 * replaceAfter)
		n := d.Nodes["a@us"]
		_, err := n.CreateTable(d.t.Context(), schema.Table{Name: "orders"}, nil)
		d.must(err)
		for id, p := range n.Catalog().State().Groups {
			if !slices.Contains(p.Nodes(), "a@ap") || !slices.Contains(p.Nodes(), "a@us") {
				d.t.Errorf("group %s has peers %v", id, p.Nodes())
			}
		}
		// The unavailable region does not block a drain elsewhere.
		d.must(n.Rebalancer.Decommission(d.t.Context(), "a@eu", catalog.Drained, true))
		d.awaitMembers("a@ap a@us b@eu")
		// A region's last voter stays.
		d.must(n.Rebalancer.Decommission(d.t.Context(), "b@eu", catalog.Drained, true))
		time.Sleep(10 * time.Second)
		d.awaitMembers("a@ap a@us b@eu")
	})
}

func TestMisplacedVotersAreReportedAndRepaired(t *testing.T) {
	run(t, func(d *deployment) {
		d.faults.IgnoreRegions = true
		d.Start("a@ap", "a@eu", "a@us")
		d.Start("b@eu")
		d.stop("a@ap")
		d.awaitMembers("a@eu a@us b@eu")
		d.stop("a@eu", "a@us", "b@eu")
		d.faults.IgnoreRegions = false
		d.Start("a@eu", "a@us", "b@eu")
		if got := d.Nodes["a@us"].StatusCollector.Misplaced(); len(got) != 1 {
			d.t.Errorf("misplaced groups: %v", got)
		}
		d.Start("a@ap")
		d.await("the repair", func() bool { return d.members() == "a@ap a@eu a@us" || d.members() == "a@ap a@us b@eu" })
		d.await("the alert to end", func() bool { return len(d.Nodes["a@us"].StatusCollector.Misplaced()) == 0 })
	})
}

func TestAMoveSurvivesTheLossOfItsTarget(t *testing.T) {
	for name, successor := range map[string]string{"node": "c@eu", "disk": "b@eu"} {
		t.Run(name, func(t *testing.T) {
			run(t, func(d *deployment) {
				d.Start("a@ap", "a@eu", "a@us")
				d.Start("b@eu")
				time.Sleep(5 * time.Second)
				d.stop("b@eu") // gossip still reports it alive
				d.must(d.Nodes["a@us"].Rebalancer.Decommission(d.t.Context(), "a@eu", catalog.Drained, false))
				// The move as it is planned if b@eu fails just after it has answered the balancer.
				d.must(d.Nodes["a@us"].Catalog().Update(d.t.Context(), func(t *catalog.Txn) error {
					p, _ := t.Partition(cluster.CatalogGroup)
					p.Peers[slices.Index(p.Nodes(), "a@eu")] = cluster.PeerID{Node: "b@eu", Replica: p.NextReplica}
					p.NextReplica++
					t.PutPartition(p)
					return nil
				}))
				d.awaitMembers("a@ap a@eu a@us b@eu?")
				d.Wipe("b@eu")
				d.Start(cluster.NodeID(successor))
				d.awaitMembers("a@ap a@us " + successor)
			})
		})
	}
}

// Removing the unreachable voter first would leave region ap with two of three voters.
func TestAVoterIsLostWhileAnotherMoves(t *testing.T) {
	run(t, func(d *deployment) {
		d.Start("a@ap", "a@eu", "a@us")
		d.Start("b@ap", "b@eu")
		d.must(d.Nodes["a@us"].Catalog().Update(d.t.Context(), func(t *catalog.Txn) error {
			p, _ := t.Partition(cluster.CatalogGroup)
			p.Peers = []cluster.PeerID{{Node: "b@ap", Replica: 4}, {Node: "b@eu", Replica: 5}, {Node: "a@us", Replica: 3}}
			p.NextReplica = 6
			t.PutPartition(p)
			return nil
		}))
		d.stop("a@eu")
		d.await("both moves", func() bool {
			for id, n := range d.Nodes {
				if len(n.StatusCollector.Misplaced()) > 0 {
					d.t.Fatalf("node %s sees a quorum in one region; members: %s", id, d.members())
				}
			}
			return d.members() == "a@us b@ap b@eu"
		})
	})
}

// Another region's voter leads during the move, and must not wait for the leader balancer.
func TestLeadershipFollowsAMovedHome(t *testing.T) {
	run(t, func(d *deployment) {
		d.Start("a@ap", "a@eu", "a@us")
		home := d.Nodes["a@us"].Catalog().State().Groups[cluster.CatalogGroup].Home()
		leads := func(id cluster.NodeID) bool {
			g, ok := d.Nodes[id].Host().Group(cluster.CatalogGroup)
			return ok && g.IsLeader()
		}
		d.await("the leader to be at home", func() bool { return leads(home) })
		next := "b" + home[1:]
		d.Start(next)
		d.must(d.Nodes["a@us"].Rebalancer.Decommission(d.t.Context(), home, catalog.Drained, false))
		d.await("the move", func() bool { return !strings.Contains(d.members(), string(home)) && d.members() != "" })
		time.Sleep(3 * time.Second)
		if !leads(next) {
			d.t.Errorf("%s does not lead; members: %s", next, d.members())
		}
	})
}
