package catalog_test

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

func TestRequireVersion(t *testing.T) {
	s := &catalog.State{Region: catalog.Region{Level: 12}, Nodes: map[cluster.NodeID]*catalog.Node{
		"a": {Region: "eu", Level: 13}, "b": {Region: "eu", Level: 12}, "c": {Region: "eu"},
	}}
	const want = "Purging requires cluster version 13, but region eu is at version 12. Upgrade these nodes: b, c."
	if err := s.RequireVersion(13, "Purging"); storage.KindOf(err) != storage.Validation || err.Error() != want {
		t.Errorf("with outdated nodes: %v", err)
	}
	s.Nodes["b"].Level, s.Nodes["c"].Level = 13, 13
	if err := s.RequireVersion(13, "Purging"); storage.KindOf(err) != storage.Unavailable {
		t.Errorf("before the version is raised: %v, want a retryable error", err)
	}
	s.Region.Level = 13
	if err := s.RequireVersion(13, "Purging"); err != nil {
		t.Errorf("after the version is raised: %v", err)
	}
}

func TestRequireVersionNamesTheHold(t *testing.T) {
	upgraded := &catalog.Node{Region: "eu", Level: 13}
	s := &catalog.State{Region: catalog.Region{Level: 12}, Nodes: map[cluster.NodeID]*catalog.Node{"a": upgraded.LimitedTo(12)}}
	for held, want := range map[bool]string{
		true:  "Evacuation requires cluster version 13, but region eu is at version 12. Run roundtable upgrade finalize.",
		false: "Evacuation requires cluster version 13, but the cluster of strong tables is at version 12. Run roundtable upgrade finalize in each of its regions.",
	} {
		s.VersionHeld = held
		if err := s.RequireVersion(13, "Evacuation"); storage.KindOf(err) != storage.Validation || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
