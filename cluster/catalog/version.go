package catalog

import (
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// holdKey names the record that exists while the cluster version is held.
const holdKey = "hold"

// HoldVersion keeps the cluster version from rising.
func (t *Txn) HoldVersion() {
	t.writes[holdKey] = struct{}{}
	t.limitNodes(t.state.Region.Level)
}

// ReleaseVersion ends a hold, and raises the cluster version to one that all nodes support.
func (t *Txn) ReleaseVersion(clusterVersion command.ClusterVersion) {
	t.writes[holdKey] = nil
	t.limitNodes(clusterVersion)
	if r := t.state.Region; clusterVersion > r.Level {
		r.Level = clusterVersion
		t.PutRegion(&r)
	}
}

func (t *Txn) limitNodes(clusterVersion command.ClusterVersion) {
	for _, n := range t.state.Nodes {
		if limited := n.LimitedTo(clusterVersion); *limited != *n {
			t.PutNode(limited)
		}
	}
}

// Supports is the highest cluster version that the node's binary supports.
func (n *Node) Supports() command.ClusterVersion { return max(n.Level, n.Withheld, unrecordedVersion) }

// LimitedTo returns a copy of the record that offers no cluster version above clusterVersion. A hold works
// through these records: the catalog's leader sees nothing to raise.
func (n *Node) LimitedTo(clusterVersion command.ClusterVersion) *Node {
	limited := *n
	limited.Level, limited.Withheld = max(n.Level, n.Withheld), 0
	if limited.Level > clusterVersion {
		limited.Level, limited.Withheld = clusterVersion, limited.Level
	}
	return &limited
}

// NodesBelow lists, in order, the nodes that do not offer a cluster version, because of their
// binary or of a hold.
func (s *State) NodesBelow(clusterVersion command.ClusterVersion) []string {
	var ids []string
	for _, id := range s.NodeIDs() {
		if s.Nodes[id].Level < clusterVersion {
			ids = append(ids, string(id))
		}
	}
	return ids
}

// RequireVersion returns nil if the cluster version is at least clusterVersion. Otherwise it returns the
// error of RequireUpgrade, or a retryable one if all nodes are upgraded and the version is
// about to rise. feature is the subject of the message, such as "Pausing replication".
func (s *State) RequireVersion(clusterVersion command.ClusterVersion, feature string) error {
	if err := s.RequireUpgrade(clusterVersion, feature); err != nil || s.Region.Level >= clusterVersion {
		return err
	}
	return storage.Errorf(storage.Unavailable, "%s requires cluster version %d, which is being enabled. Try again.", feature, clusterVersion)
}

// RequireUpgrade returns a Validation error that names the nodes or the hold that keep the cluster
// version below clusterVersion, or nil if nothing does. SDKs do not retry it: only an operator can help.
func (s *State) RequireUpgrade(clusterVersion command.ClusterVersion, feature string) error {
	if s.Region.Level >= clusterVersion {
		return nil
	}
	outdated := s.NodesBelow(clusterVersion)
	if len(outdated) == 0 {
		return nil
	}
	outdated = slices.DeleteFunc(outdated, func(id string) bool { return s.Nodes[cluster.NodeID(id)].Supports() >= clusterVersion })
	subject, remedy := "region "+s.Nodes[s.NodeIDs()[0]].Region, "Upgrade these nodes: "+strings.Join(outdated, ", ")
	switch {
	case len(outdated) == 0 && s.VersionHeld:
		remedy = "Run roundtable upgrade finalize"
	case len(outdated) == 0: // a multi-region cluster, which follows its regions
		subject, remedy = "the cluster of strong tables", "Run roundtable upgrade finalize in each of its regions"
	}
	return storage.Validationf("%s requires cluster version %d, but %s is at version %d. %s.",
		feature, clusterVersion, subject, s.Region.Level, remedy)
}
