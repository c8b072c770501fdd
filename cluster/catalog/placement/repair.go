package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
)

// need is a group that breaks a rule of placement.
type need struct {
	group *Group
	// rank orders needs: it is the number of live copies, or spreadRank.
	rank int
	// stalled is the target of a move in progress that cannot complete.
	stalled *nodeState
	// leaving is set if a peer is on a node that is left, short if the group has too few peers, and
	// crowded if two are in one zone.
	leaving, short, crowded bool
	quorate                 bool
}

// spreadRank is the rank of a group that lacks only a zone.
const spreadRank = math.MaxInt

// needOf reports whether a group needs a move.
func (p *planner) needOf(g *Group) (need, bool) {
	n := need{group: g}
	var buffer [Replication]int
	zones, up := buffer[:0], 0
	for _, id := range g.Peers {
		node, incoming := p.node(id), slices.Contains(g.Incoming, id)
		if node.up {
			up++
			if !incoming {
				n.rank++
			}
		}
		if incoming && g.Changing && (node.stalled || node.left && !node.up) {
			n.stalled = node
		}
		n.leaving = n.leaving || node.left && !(node.up && g.Changing)
		n.crowded = n.crowded || slices.Contains(zones, node.zone)
		zones = append(zones, node.zone)
	}
	n.quorate = 2*up > len(g.Peers)
	n.short = len(g.Peers) < p.region.Copies && !g.Changing
	n.crowded = n.crowded && !g.Changing && (p.region.Zones != nil || p.region.NodeZones != nil) && p.hasVacantZone(zones)
	if n.stalled != nil || n.leaving || n.short {
		return n, true
	}
	n.rank = spreadRank
	return n, n.crowded
}

// hasVacantZone reports whether there is an open node outside some zones.
func (p *planner) hasVacantZone(taken []int) bool {
	for zone, nodes := range p.zones {
		if len(nodes) > 0 && !slices.Contains(taken, zone) {
			return true
		}
	}
	return false
}

// meet returns the move for a need, or the blocker of its most urgent one. The move then has only From.
func (p *planner) meet(n need) (Move, Blocker) {
	g := n.group
	if n.stalled != nil && !g.Frozen {
		return p.abandon(n)
	}
	var buffer [Replication + 1]cluster.NodeID
	sources := p.sources(n, buffer[:0])
	first := Move{Group: g.ID}
	if len(sources) > 0 {
		first.From = sources[0]
	}
	switch {
	case !n.quorate:
		return first, NoQuorum
	case g.Frozen:
		return first, Frozen
	}
	var blocker Blocker
	for _, from := range sources {
		m, o := p.replace(g, from, false)
		if o == "" || o == busy {
			return m, o
		}
		if o == NoTarget && p.region.Zones == nil && p.region.MayUnderReplicate[from] && len(g.Peers) > 1 {
			if !p.region.quorate(g.Peers, from) {
				return m, NoQuorum
			}
			return m, ""
		}
		blocker = cmp.Or(blocker, o)
		// Under Zones, a peer that has nowhere to go must not block those in other zones.
		if from != "" && p.region.Zones == nil {
			return m, o
		}
	}
	if !n.crowded {
		return first, blocker
	}
	m, o := p.replace(g, p.surplus(g), true)
	if o == "" || o == busy {
		return m, o
	}
	return first, cmp.Or(blocker, o)
}

// sources appends the peers that must be replaced, in order of urgency: those on lost nodes, then
// an empty ID for a missing one, then those on nodes that are being drained.
func (p *planner) sources(n need, sources []cluster.NodeID) []cluster.NodeID {
	for _, up := range []bool{false, true} {
		if up && n.short {
			sources = append(sources, "")
		}
		if !n.leaving || up && n.group.Changing {
			continue
		}
		for _, id := range n.group.Peers {
			if node := p.node(id); node.left && node.up == up {
				sources = append(sources, id)
			}
		}
	}
	return sources
}

// abandon ends a move whose target has stalled. It undoes the move, which copies nothing, unless the
// source has to be left and another node can take the peer.
func (p *planner) abandon(n need) (Move, Blocker) {
	g := n.group
	undo := Move{Group: g.ID, From: n.stalled.ID, To: g.Outgoing}
	// With two moves in progress, Outgoing may belong to the other one, in another zone.
	undoable := undo.To != "" && (p.region.Zones == nil || p.region.Zones.allows(g.Peers, undo.From, undo.To))
	if undoable && !p.node(g.Outgoing).left {
		return undo, ""
	}
	m, blocker := Move{Group: g.ID, From: n.stalled.ID}, NoQuorum
	if n.quorate {
		m, blocker = p.replace(g, n.stalled.ID, false)
	}
	if blocker != "" && blocker != busy && undoable {
		return undo, ""
	}
	return m, blocker
}

// surplus picks the peer that leaves a zone with several: one that is down or has to leave anyway,
// else a follower, on the node with the most peers.
func (p *planner) surplus(g *Group) cluster.NodeID {
	var best *nodeState
	for _, id := range g.Peers {
		node := p.node(id)
		if p.peersIn(node.zone, g, id) > 0 && (best == nil || cmp.Or(
			compareBools(!node.up, !best.up), compareBools(node.left, best.left),
			compareBools(id != g.Leader, best.ID != g.Leader), cmp.Compare(node.Load, best.Load)) >= 0) {
			best = node
		}
	}
	return best.ID
}

// peersIn counts a group's peers in a zone, except for one.
func (p *planner) peersIn(zone int, g *Group, except cluster.NodeID) (count int) {
	for _, id := range g.Peers {
		if id != except && p.node(id).zone == zone {
			count++
		}
	}
	return count
}

// replace finds a node for the peer on from, or for a new peer if from is empty. It takes the zones
// with the fewest other peers that have a node with capacity, and waits if those nodes are busy. With
// vacantOnly it takes no zone that has a peer.
func (p *planner) replace(g *Group, from cluster.NodeID, vacantOnly bool) (Move, Blocker) {
	m, blocker := Move{Group: g.ID, From: from}, NoTarget
	var buffer [8]int
	others, home := append(buffer[:0], make([]int, len(p.zones))...), -1
	for _, id := range g.Peers {
		if zone := p.node(id).zone; id == from {
			home = zone
		} else {
			others[zone]++
		}
	}
	for shared := range len(g.Peers) + 1 {
		var best *nodeState
		for zone, nodes := range p.zones {
			if others[zone] != shared || shared > 0 && (vacantOnly || p.region.Zones != nil && zone != home) {
				continue
			}
			for _, n := range nodes {
				switch o := p.blockerAt(n, g); {
				case o == "" && (best == nil || n.preferredTo(best)):
					best = n
				case o == busy, o == NoSpace && blocker != busy, o == PeerLimit && blocker == NoTarget:
					blocker = o
				}
			}
		}
		if best != nil && p.maySend(g, p.slots) {
			m.To = best.ID
			return m, ""
		}
		if best != nil || blocker == busy {
			return m, busy
		}
	}
	return m, blocker
}

// blockerAt returns why an open node cannot receive a peer of a group now, if it cannot.
func (p *planner) blockerAt(n *nodeState, g *Group) Blocker {
	switch {
	case slices.Contains(g.Peers, n.ID):
		return NoTarget
	case n.stalled || !n.fits(g):
		return NoSpace
	case n.full() && !g.Exempt:
		return PeerLimit
	case slices.Contains(g.Holders, n.ID) && g.Changing:
		return NoTarget
	case slices.Contains(g.Holders, n.ID): // it destroys its old peer soon
		return busy
	case n.busy || n.receiving+g.slots() > p.slots:
		return busy
	}
	return ""
}

// preferredTo reports whether n is the better target.
func (n *nodeState) preferredTo(other *nodeState) bool {
	if n.LowSpace != other.LowSpace {
		return other.LowSpace
	}
	return n.Load < other.Load || n.Load == other.Load && n.ID < other.ID
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
