package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/placement"
)

// Peers move when their node is gone for long, when it is told to go, when its disk was
// lost, and when other nodes hold fewer. The catalog names the new peer in the old one's
// place; the group's leader then adds the one and removes the other (members.go).

const (
	// defaultReplaceAfter is how long a node may be away before its peers are built anew
	// elsewhere: a machine restarts in minutes, and a copy costs the others something.
	defaultReplaceAfter = 15 * time.Minute
	// movedAtOnce is how many groups change their members at the same time, so that copies
	// do not take all of the disks and of the network.
	movedAtOnce = 4
)

// absences is since when nodes do not answer, as one node sees it.
type absences map[cluster.NodeID]time.Time

// note takes who answers now.
func (a absences) note(s *catalog.State, up map[cluster.NodeID]bool, now time.Time) {
	maps.DeleteFunc(a, func(id cluster.NodeID, _ time.Time) bool { return up[id] || s.Nodes[id] == nil })
	for id := range s.Nodes {
		if _, known := a[id]; !known && !up[id] {
			a[id] = now
		}
	}
}

// relocate gives peers another node, a few at a time, and ends departures.
func (n *Node) relocate(ctx context.Context, s *catalog.State, away absences) error {
	if renewed, err := n.renewPeers(ctx, s); renewed || err != nil {
		return err
	}
	removed := n.removable(s)
	if len(n.placing(s, away).Moves(1)) == 0 && removed == nil {
		return nil
	}
	groups := n.surveyGroups(ctx, s)
	moves := groups.moves(n.placing(s, away))
	// A group without a leader may still count the node as a voter. In a multi-region cluster
	// that is an ordinary state, caused by another region's outage.
	if len(groups.changing) > 0 || len(groups.settled) == 0 || n.config.Lent && len(groups.settled) < len(s.Groups) {
		removed = nil
	}
	if len(moves) == 0 && removed == nil {
		return nil
	}
	err := n.catalog.Update(ctx, func(t *catalog.Txn) error {
		for _, m := range moves {
			// A move is valid only for the peers that it was planned for.
			if p := t.State().Groups[m.Group]; p != nil && slices.Equal(p.Peers, s.Groups[m.Group].Peers) {
				movePeer(t, m)
			}
		}
		if removed != nil {
			removeNode(t, removed)
		}
		return nil
	})
	switch {
	case err != nil:
	case removed != nil:
		n.logger.Info("a node has left the region", "node", removed.Node)
	default:
		n.logger.Info("peers get another node", "moves", moves)
	}
	return err
}

// movePeer enters a move into the catalog, if it still makes sense there. The new peer takes
// the old one's place in the order, and so its part in leading.
func movePeer(t *catalog.Txn, m placement.Move) {
	p, ok := t.Partition(m.Group)
	if !ok {
		return
	}
	at := slices.IndexFunc(p.Peers, func(peer cluster.PeerID) bool { return peer.Node == m.From })
	if _, taken := p.PeerOn(m.To); at < 0 || taken && m.To != m.From {
		return
	}
	if m.To == "" {
		p.Peers = slices.Delete(p.Peers, at, at+1)
	} else {
		p.Peers[at] = cluster.PeerID{Node: m.To, Replica: p.NextReplica}
		p.NextReplica++
	}
	t.PutPartition(p)
}

// placing is the region as placement sees it.
func (n *Node) placing(s *catalog.State, away absences) *placement.Region {
	r := &placement.Region{Up: n.up(), Zones: n.constraint(s), Left: map[cluster.NodeID]bool{}, Few: map[cluster.NodeID]bool{}}
	for id := range s.Nodes {
		d := s.Leaving(id)
		since, missing := away[id]
		r.Few[id] = d != nil && d.Fewer
		r.Left[id] = d != nil || missing && n.config.ReplaceAfter > 0 && time.Since(since) >= n.config.ReplaceAfter
	}
	for _, node := range staying(s) {
		if r.Up[node.ID] && !r.Left[node.ID] && !n.host.TightNode(node.ID) {
			r.Open = append(r.Open, node)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
		r.Groups = append(r.Groups, placement.Group{ID: id, Peers: s.Groups[id].Nodes()})
	}
	return r
}

// groupSurvey is what the nodes report about their groups. A group without a leader is neither
// settled nor changing.
type groupSurvey struct {
	// settled groups have exactly the members that the catalog assigns; changing groups do not.
	settled, changing map[cluster.GroupID]bool
	// holders is the nodes that have a copy of each group.
	holders map[cluster.GroupID][]cluster.NodeID
}

// surveyGroups asks all nodes. The result is empty while one of them has an older catalog than s.
func (n *Node) surveyGroups(ctx context.Context, s *catalog.State) groupSurvey {
	out := groupSurvey{map[cluster.GroupID]bool{}, map[cluster.GroupID]bool{}, map[cluster.GroupID][]cluster.NodeID{}}
	for _, node := range n.RegionStatus(ctx) {
		if node.Reachable && node.Catalog < s.Revision {
			return groupSurvey{}
		}
		for _, peer := range node.Peers {
			out.holders[peer.Group] = append(out.holders[peer.Group], node.ID)
			switch {
			case !peer.Leads:
			case peer.Changing:
				out.changing[peer.Group] = true
			default:
				out.settled[peer.Group] = true
			}
		}
	}
	return out
}

func (s groupSurvey) led(id cluster.GroupID) bool { return s.settled[id] || s.changing[id] }

// moves plans the next moves. Redirecting a move whose target is lost takes no further slot.
func (s groupSurvey) moves(r *placement.Region) []placement.Move {
	var settled, changing []placement.Group
	for _, g := range r.Groups {
		if s.changing[g.ID] {
			g.Changing, g.Holders = true, s.holders[g.ID]
			changing = append(changing, g)
		} else if s.settled[g.ID] {
			settled = append(settled, g)
		}
	}
	r.Groups = changing
	moves := r.Moves(movedAtOnce)
	r.Groups = settled
	return append(moves, r.Moves(max(0, movedAtOnce-len(changing)))...)
}
