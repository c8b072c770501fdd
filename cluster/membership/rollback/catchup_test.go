package rollback

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
)

type fixedRecord struct{ node catalog.Node }

func (r fixedRecord) NodeRecord() *catalog.Node { return &r.node }

type caughtUpHost struct{ Host }

func (caughtUpHost) SuspectedRollbacks() []host.SuspectedRollback { return nil }

func TestCatchUpIgnoresPeersOfOtherClusters(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "d", Boot: 2}) })
		for self, want := range map[catalog.Node]bool{{ID: "d", Boot: 2, OtherPeers: 6}: true, {ID: "d", Boot: 3}: false} {
			rep := NewRepairer(RepairerOptions{Catalog: c, Host: caughtUpHost{}, Joiner: fixedRecord{self}})
			if got := rep.upToDate(); got != want {
				t.Errorf("upToDate with %+v = %v", self, got)
			}
		}
	})
}
