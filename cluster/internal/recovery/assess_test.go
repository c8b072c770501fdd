package recovery

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestDamagedReplicaIsNotRecovered(t *testing.T) {
	s := &catalog.State{Tables: map[string]*catalog.Table{
		"regional": {},
		"global":   {Global: &catalog.Global{Members: map[string]catalog.Member{"eu": {Present: true}, "us": {Present: true}}}},
		"last":     {Global: &catalog.Global{Members: map[string]catalog.Member{"eu": {Present: true}, "us": {}}}},
	}}
	for table := range s.Tables {
		for _, damaged := range []bool{false, true} {
			err := CheckReplicas(&Remains{Region: "eu", Catalog: s, Partitions: []PartitionRemains{{Table: table, Damaged: damaged}}})
			if (err != nil) != (damaged && table == "global") {
				t.Errorf("table %s, damaged %v: %v", table, damaged, err)
			}
		}
	}
}
