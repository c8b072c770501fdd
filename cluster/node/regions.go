package node

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/placement"
	"github.com/roundtabledb/roundtable/storage"
)

// In a multi-region cluster a node's zone is its region, and every group has one voter per
// region. Otherwise one region could acknowledge writes alone, and its loss would stop the group.

// regions maps the nodes of a multi-region cluster to their regions. It is nil in other clusters.
func (n *Node) regions(s *catalog.State) placement.Zones {
	if !n.config.Lent {
		return nil
	}
	zones := make(placement.Zones, len(s.Nodes))
	for id, node := range s.Nodes {
		zones[id] = node.Zone
	}
	return zones
}

// constraint is what placement must obey.
func (n *Node) constraint(s *catalog.State) placement.Zones {
	if n.config.Faults.IgnoreRegions {
		return nil
	}
	return n.regions(s)
}

// requireRegions refuses new partitions unless each region has a node for them.
func (n *Node) requireRegions(s *catalog.State) error {
	if n.constraint(s) == nil {
		return nil
	}
	var regions []string
	for _, node := range staying(s) {
		regions = append(regions, node.Zone)
	}
	slices.Sort(regions)
	if regions = slices.Compact(regions); len(regions) < placement.Replication {
		return storage.Errorf(storage.Unavailable, "a strong table needs nodes in %d regions, and only %v have joined", placement.Replication, regions)
	}
	return nil
}

// Misplaced lists the groups of a multi-region cluster whose quorum lies in one region, according
// to the catalog or to this node's peer.
func (n *Node) Misplaced() (groups []cluster.GroupID) {
	s := n.catalog.State()
	regions := n.regions(s)
	if regions.Count() < 2 { // a regional cluster, or one that forced recovery has reduced to a region
		return nil
	}
	for id, p := range s.Groups {
		var voters []cluster.NodeID
		if _, ok := p.PeerOn(n.config.ID); ok {
			peers, _ := n.voters(id) // none if the peer has not started
			for _, peer := range peers {
				voters = append(voters, peer.Node)
			}
		}
		if regions.Concentrated(p.Nodes()) || regions.Concentrated(voters) {
			groups = append(groups, id)
		}
	}
	slices.Sort(groups)
	return groups
}
