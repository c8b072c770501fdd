package catalog_test

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

func TestRequireLevel(t *testing.T) {
	s := &catalog.State{Region: catalog.Region{Level: 1}, Nodes: map[cluster.NodeID]*catalog.Node{
		"a": {Region: "eu", Level: 7}, "b": {Region: "eu", Level: 6}, "c": {Region: "eu"},
	}}
	const want = "Purging requires cluster version 7, but region eu is at version 1. Upgrade these nodes: b, c."
	if err := s.RequireLevel(7, "Purging"); storage.KindOf(err) != storage.Validation || err.Error() != want {
		t.Errorf("with outdated nodes: %v", err)
	}
	s.Nodes["b"].Level, s.Nodes["c"].Level = 7, 7
	if err := s.RequireLevel(7, "Purging"); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("before the version is raised: %v, want a retryable error", err)
	}
	s.Region.Level = 7
	if err := s.RequireLevel(7, "Purging"); err != nil {
		t.Errorf("after the version is raised: %v", err)
	}
}

func TestRequireLevelNamesTheHold(t *testing.T) {
	upgraded := &catalog.Node{Region: "eu", Level: 9}
	s := &catalog.State{Region: catalog.Region{Level: 8}, Nodes: map[cluster.NodeID]*catalog.Node{"a": upgraded.LimitedTo(8)}}
	for held, want := range map[bool]string{
		true:  "Evacuation requires cluster version 9, but region eu is at version 8. Run roundtable upgrade finalize.",
		false: "Evacuation requires cluster version 9, but the cluster of strong tables is at version 8. Run roundtable upgrade finalize in each of its regions.",
	} {
		s.VersionHeld = held
		if err := s.RequireLevel(9, "Evacuation"); storage.KindOf(err) != storage.Validation || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
