package failover

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service"
)

func TestWaitIsRefusedInARemovedReplica(t *testing.T) {
	table := &catalog.Table{Global: &catalog.Global{Members: map[string]catalog.Member{
		"amber": {Present: true}, "birch": {Present: true}, "cedar": {Status: catalog.ReplicaDeleting},
	}}}
	s := &Service{env: &service.Env{}}
	s.env.Region = "amber"
	pending := directionsOf([]transfer{{table: table, from: s.replicas(table), to: s.replicas(table)}})
	if err := s.checkRegions(table, nil); err != nil || len(pending) != 2 {
		t.Errorf("in a replica: got %v, %v, want two directions", pending, err)
	}
	s.env.Region = "cedar"
	if s.checkRegions(table, nil) == nil {
		t.Error("a removed replica accepts a wait")
	}
}
