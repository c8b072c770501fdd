package recovery

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func TestDamagedReplicaIsNotRecovered(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		with := func(other catalog.Member) *catalog.Global {
			return &catalog.Global{Members: map[string]catalog.Member{"eu": {Present: true}, "us": other}}
		}
		for table, g := range map[string]*catalog.Global{
			"regional": nil,
			"global":   with(catalog.Member{Present: true, Status: catalog.ReplicaActive}),
			"filling":  with(catalog.Member{Present: true, Status: catalog.ReplicaCreating}),
			"last":     with(catalog.Member{}),
		} {
			clustertest.Update(t, c, func(x *catalog.Txn) {
				x.PutTable(&catalog.Table{Table: schema.Table{ID: table, Name: table}, Global: g})
			})
			for _, damaged := range []bool{false, true} {
				for _, canStart := range []bool{false, true} {
					as := &Assessor{opts: AssessorOptions{Region: "eu"}}
					peers := []host.Survivor{{Group: 99, Table: table, Damaged: damaged}}
					err, unsafe := as.discardDamagedReplicas(c.State(), peers, canStart), damaged && (table == "global" || table == "filling")
					if (err != nil) != (unsafe && canStart) || peers[0].Discard != (unsafe && !canStart && table == "global") {
						t.Errorf("table %s, damaged %v, can start %v: discarded %v, %v", table, damaged, canStart, peers[0].Discard, err)
					}
				}
			}
		}
	})
}
