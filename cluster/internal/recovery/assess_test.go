package recovery

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/host"
	"github.com/roundtabledb/roundtable/cluster/internal/clustertest"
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
				for _, others := range [][]cluster.NodeID{nil, {"b", "c"}} {
					as := &Assessor{opts: AssessorOptions{Region: "eu"}, others: others}
					peers := []host.Survivor{{Group: 99, Table: table, Damaged: damaged}}
					err, unsafe := as.discardDamagedReplicas(c.State(), peers), damaged && table == "global"
					if (err != nil) != (unsafe && others == nil) || peers[0].Discard != (unsafe && others != nil) {
						t.Errorf("table %s, damaged %v, other nodes %v: discarded %v, %v", table, damaged, others, peers[0].Discard, err)
					}
				}
			}
		}
	})
}
