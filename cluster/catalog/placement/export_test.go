package placement

import "github.com/roundtabledb/roundtable/cluster"

// Moves is Plan without a limit per node. It changes the loads in r.
func (r *Region) Moves(most int) []Move {
	moves := r.Plan(Limits{Total: most}).Moves
	for _, m := range moves {
		r.shift(m)
	}
	return moves
}

func (r *Region) shift(m Move) {
	if from := r.open(m.From); from != nil {
		from.Load--
	}
	if to := r.open(m.To); to != nil {
		to.Load++
	}
}

func (r *Region) open(id cluster.NodeID) *Node {
	for i := range r.Eligible {
		if r.Eligible[i].ID == id {
			return &r.Eligible[i]
		}
	}
	return nil
}
