package lost

import (
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
)

var abc = []string{"a", "b", "c"}

func TestRegionalRecoveryKeepsStrongTables(t *testing.T) {
	inWorld(t, abc, func(w *world) {
		w.deploy(false)
		lost := w.recoverRegion(w.withoutCatalog())
		must.Succeed(w.t, w.put("eu", "meanwhile"))
		w.Start(lost...)
		for _, host := range abc {
			w.await("a write at "+host, func() bool { return w.put(host, host) == nil })
		}
		w.holds("ap", strongItems+4)
		time.Sleep(time.Minute) // for the lost peers to be replaced
		w.Stop("ap")
		time.Sleep(10 * time.Second)
		w.holds("a", strongItems+4)
	})
}

// withoutCatalog returns a host that holds a partition of the strong table, but no catalog peer.
func (w *world) withoutCatalog() string {
	for _, host := range w.us {
		if _, ok := w.embedded(host).Host().Group(cluster.CatalogGroup); !ok && len(w.embedded(host).Host().Groups()) > 0 {
			return host
		}
	}
	w.t.Fatal("the peers are not spread over the region")
	return ""
}

func TestStrongRecoveryUsesAllNodes(t *testing.T) {
	inWorld(t, abc, func(w *world) {
		w.deploy(false)
		w.withoutCatalog()
		region := w.At("a").Node().Catalog().State().Region.ID
		w.Stop("eu")
		w.refuses("a", "is not lost")
		w.Stop("ap", "c")
		time.Sleep(5 * time.Second)
		w.refuses("a", "node c may hold the only copy")
		w.Start("c")
		if r := w.recovers("b", "report"); r.Started || r.Incomplete() || len(r.Tables) != 1 || len(r.Tables[0].Copies) != 3 || len(r.Lost) != 2 {
			w.t.Fatalf("the report is %+v", r)
		}

		w.recovers("b", "confirm")
		w.Stop(abc...) // while the nodes apply the plan
		w.Start(abc...)
		w.Start("eu", "ap")
		if r := w.recovers("a", "confirm"); !r.Started {
			w.t.Errorf("a repeated recovery reports %+v", r)
		}
		w.becomesRegional("c", strongItems)
		w.await("the old replicas to go", func() bool { return w.At("eu").Record(table) == nil && w.At("ap").Record(table) == nil })
		w.await("the cluster to retire", func() bool { return len(w.At("a").Clusters()) == 1 })
		if s := w.At("a").Node().Catalog().State(); s.Region.ID != region || len(s.Nodes) != 3 {
			w.t.Errorf("the healthy region has become %+v with nodes %v", s.Region, s.NodeIDs())
		}
	})
}

func TestStrongRecoveryAtWitnessBesideRebuiltRegions(t *testing.T) {
	inWorld(t, abc[:1], func(w *world) {
		w.deploy(true)
		w.lose("eu", "ap")
		w.Start("eu", "ap")
		time.Sleep(150 * time.Second) // beyond every timeout of a conversion
		if r := w.recovers("a", "confirm"); len(r.Tables) != 1 || r.Tables[0].Name != table {
			w.t.Errorf("the report is %+v", r)
		}
		w.becomesRegional("a", strongItems)
	})
}

func TestStrongRecoveryFromOneDiskWithoutCatalog(t *testing.T) {
	inWorld(t, abc, func(w *world) {
		w.deploy(false)
		host, items := w.withoutCatalog(), 0
		for _, p := range w.embedded(host).StatusCollector.Local().Peers {
			items += int(p.Items)
		}
		w.lose("eu", "ap")
		w.Start(w.recoverRegion(host)...)
		w.refuses(host, "--accept-missing")
		if r := w.recovers(host, "report"); r.Started || !slices.Contains(r.Tables[0].Copies, nil) {
			w.t.Fatalf("the report is %+v", r)
		}
		w.recovers(host, "accept-missing")
		w.becomesRegional(host, items)
	})
}

// A region continues from one disk, but its strong tables need every disk that is left.
func TestStrongRecoveryUsesDisksThatTheRegionGaveUp(t *testing.T) {
	inWorld(t, abc, func(w *world) {
		w.deploy(false)
		host := w.withoutCatalog()
		w.lose("eu", "ap")
		w.keepEmbedded = true
		w.Start(w.recoverRegion(host)...)
		w.recovers(host, "confirm")
		w.becomesRegional(host, strongItems)
	})
}

// Earlier releases could place two peers of a group in one region. One of them may be stale.
func TestStrongRecoveryPicksNewestCopy(t *testing.T) {
	inWorld(t, abc, func(w *world) {
		w.faults.IgnoreRegions = true
		w.deploy(false)
		must.Succeed(w.t, w.embedded("eu").Catalog().Update(w.t.Context(), func(t *catalog.Txn) error {
			for _, p := range t.State().Groups {
				doubled, _ := t.Partition(p.Group)
				doubled.Peers = nil
				for _, id := range []cluster.NodeID{"a@us", "b@us", "eu@eu"} {
					peer, ok := p.PeerOn(id)
					if !ok {
						peer = cluster.PeerID{Node: id, Replica: doubled.NextReplica}
						doubled.NextReplica++
					}
					doubled.Peers = append(doubled.Peers, peer)
				}
				t.PutPartition(doubled)
			}
			return nil
		}))
		w.Stop("ap")
		time.Sleep(20 * time.Second)
		w.Stop("a")
		w.await("a write without a", func() bool { return w.put("eu", "late") == nil })
		w.Stop("eu")
		w.Net.Cut("a", "b")
		w.Start("a")
		time.Sleep(10 * time.Second)
		if got := len(w.embedded("a").Host().Groups()) + len(w.embedded("b").Host().Groups()) + len(w.embedded("c").Host().Groups()); got < 8 {
			w.t.Fatalf("the region has %d peers of 4 groups", got)
		}
		w.recovers("c", "confirm")
		w.Net.HealAll()
		w.becomesRegional("c", strongItems+1)
	})
}
