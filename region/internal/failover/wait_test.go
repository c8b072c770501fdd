package failover

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/internal/service"
)

func TestWaitIsRefusedInARemovedReplica(t *testing.T) {
	table := &catalog.Table{Global: &catalog.Global{Members: map[string]catalog.Member{
		"amber": {Present: true}, "birch": {Present: true}, "cedar": {Status: catalog.ReplicaDeleting},
	}}}
	s := &Service{env: &service.Env{}}
	s.env.Region = "amber"
	if pending, err := s.directions(table, nil, nil); err != nil || len(pending) != 2 {
		t.Errorf("in a replica: got %v, %v, want two directions", pending, err)
	}
	s.env.Region = "cedar"
	if pending, err := s.directions(table, nil, nil); err == nil {
		t.Errorf("in a removed replica: got %v, want an error", pending)
	}
}
