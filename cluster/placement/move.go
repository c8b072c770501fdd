package placement

import (
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
)

// Group is a group whose peers may move.
type Group struct {
	ID    cluster.GroupID
	Peers []cluster.NodeID
	// Changing is set while an earlier move is in progress. Then only a peer on a lost node moves,
	// and not to one of Holders, which have a copy of the group on disk.
	Changing bool
	Holders  []cluster.NodeID
}

// Region is what peers are moved about in.
type Region struct {
	// Open is the nodes that peers may be placed on. Their loads are those of Groups.
	Open []Node
	// Up is the nodes that answer, those included that are not open.
	Up map[cluster.NodeID]bool
	// Left is the nodes that should hold no peers, and Few those of them that may go even
	// where no other node can take their place.
	Left, Few map[cluster.NodeID]bool
	Groups    []Group
	// Zones, if set, makes one peer per zone a requirement instead of a preference.
	Zones Zones
}

// Move gives the place of a group's peer to another node. Without To, the group has one
// peer less.
type Move struct {
	Group    cluster.GroupID
	From, To cluster.NodeID
}

// Moves is the next moves that bring all peers from the nodes that are left to open ones,
// and then to as many on each open node as zones allow: at most so many, one for a group,
// and none in a group that could lose its quorum meanwhile. It changes the loads in r.
func (r *Region) Moves(most int) []Move {
	var moves []Move
	for _, g := range r.Groups {
		if len(moves) == most {
			break
		}
		if m, ok := r.repair(g); ok {
			moves = append(moves, m)
		} else if m, ok := r.leave(g); ok {
			moves = append(moves, m)
		}
	}
	if len(moves) > 0 {
		return moves
	}
	for _, g := range r.Groups {
		if len(moves) == most {
			break
		}
		if m, ok := r.even(g); ok {
			moves = append(moves, m)
		}
	}
	return moves
}

// leave moves a peer of a group away from a node that is left.
func (r *Region) leave(g Group) (Move, bool) {
	if !r.quorate(g) {
		return Move{}, false
	}
	for _, up := range []bool{false, true} { // unreachable nodes first
		for _, from := range g.Peers {
			if !r.Left[from] || r.Up[from] != up || up && g.Changing {
				continue
			}
			// Under Zones, a peer that has nowhere to go must not block those in other zones.
			if m, ok := r.replace(g, from); ok || r.Zones == nil {
				return m, ok
			}
		}
	}
	return Move{}, false
}

// replace finds another node for one peer.
func (r *Region) replace(g Group, from cluster.NodeID) (Move, bool) {
	m := Move{Group: g.ID, From: from}
	candidates := slices.DeleteFunc(slices.Clone(r.Open), func(n Node) bool {
		return !r.Zones.allows(g.Peers, from, n.ID) || slices.Contains(g.Holders, n.ID) && !slices.Contains(g.Peers, n.ID)
	})
	to, ok := Addition(candidates, g.Peers)
	if !ok {
		return m, r.Zones == nil && r.Few[from] && len(g.Peers) > 1
	}
	m.To = to
	r.shift(m)
	return m, true
}

// even moves a peer of a group to a node that holds at least two less.
func (r *Region) even(g Group) (best Move, ok bool) {
	if g.Changing || !r.quorate(g) {
		return Move{}, false
	}
	gain := 1
	for i, from := range g.Peers {
		a := r.open(from)
		if a == nil {
			continue
		}
		for _, b := range r.Open {
			if a.Load-b.Load <= gain || slices.Contains(g.Peers, b.ID) || !r.Zones.allows(g.Peers, from, b.ID) {
				continue
			}
			moved := slices.Clone(g.Peers)
			moved[i] = b.ID
			if r.zones(moved) >= r.zones(g.Peers) {
				gain, best = a.Load-b.Load, Move{Group: g.ID, From: from, To: b.ID}
			}
		}
	}
	if gain == 1 {
		return Move{}, false
	}
	r.shift(best)
	return best, true
}

// quorate reports whether more than half of a group's peers answer.
func (r *Region) quorate(g Group) bool {
	up := 0
	for _, id := range g.Peers {
		if r.Up[id] {
			up++
		}
	}
	return 2*up > len(g.Peers)
}

func (r *Region) open(id cluster.NodeID) *Node {
	for i := range r.Open {
		if r.Open[i].ID == id {
			return &r.Open[i]
		}
	}
	return nil
}

func (r *Region) shift(m Move) {
	if from := r.open(m.From); from != nil {
		from.Load--
	}
	if to := r.open(m.To); to != nil {
		to.Load++
	}
}

// zones is how many zones some open nodes are in.
func (r *Region) zones(ids []cluster.NodeID) int {
	seen := map[string]bool{}
	for _, id := range ids {
		if n := r.open(id); n != nil {
			seen[n.Zone] = true
		}
	}
	return len(seen)
}
