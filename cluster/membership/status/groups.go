package status

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
)

// changingMembers returns the members of a group that this node leads, unless they are exactly those
// that the catalog assigns.
func (col *Collector) changingMembers(g *group.Group) (members []cluster.PeerID, changing bool) {
	p, ok := col.opts.Catalog.State().Groups[g.ID()]
	if !ok || !g.IsLeader() {
		return nil, false // a group without a record is being deleted
	}
	current, err := g.Configuration()
	if err != nil {
		return nil, true
	}
	if current.Consists(p.Peers) {
		return nil, false
	}
	for _, m := range current.Members {
		members = append(members, m.Peer)
	}
	return members, true
}

// Voters lists a group's voters according to the local peer.
func (col *Collector) Voters(id cluster.GroupID) ([]cluster.PeerID, error) {
	g, ok := col.opts.Host.Group(id)
	if !ok {
		return nil, storage.Errorf(storage.Unavailable, "group %s has not started yet", id)
	}
	c, err := g.Configuration()
	if err != nil {
		return nil, err
	}
	var voters []cluster.PeerID
	for _, m := range c.Members {
		if m.Voter {
			voters = append(voters, m.Peer)
		}
	}
	return voters, nil
}

// Misplaced lists the groups of a multi-region cluster whose quorum lies in one region, according
// to the catalog or to this node's peer.
func (col *Collector) Misplaced() (groups []cluster.GroupID) {
	s := col.opts.Catalog.State()
	regions := col.opts.Topology.Regions(s)
	if regions.Count() < 2 { // a regional cluster, or one that forced recovery has reduced to a region
		return nil
	}
	for id, p := range s.Groups {
		var voters []cluster.NodeID
		if _, ok := p.PeerOn(col.opts.ID); ok {
			peers, _ := col.Voters(id) // none if the peer has not started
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
