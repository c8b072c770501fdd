package placement

import (
	"cmp"
	"slices"
)

// Balancing fills a node to fillPercent of its peer limit, and moves peers off one above shedPercent.
// The rest is for splits, which cannot choose their nodes.
const fillPercent, shedPercent = 90, 95

// exceeds reports whether the node would be above a percentage of its peer limit with more peers.
func (n *Node) exceeds(percent, more int) bool {
	return n.MaxPeers > 0 && 100*(n.Load+n.ExtraPeers+more) > percent*n.MaxPeers
}

// full reports whether the node has reached its peer limit.
func (n *Node) full() bool { return n.exceeds(100, 1) }

// shedPeers moves the smallest peers off the nodes that are near their peer limit, to those with the fewest peers.
func (p *planner) shedPeers(b *balancer, limit int) (moves []Move) {
	for from := range p.open {
		source := &p.open[from]
		if !source.exceeds(shedPercent, 0) {
			continue
		}
		bySize := func(a, b *unit) int { return cmp.Compare(a.group.Bytes, b.group.Bytes) }
		for _, u := range slices.SortedStableFunc(slices.Values(b.bins[from].units), bySize) {
			if len(moves) >= limit || !source.exceeds(shedPercent, 0) {
				break
			}
			best := -1
			for to := range p.open {
				if !u.fixed && b.accepts(to) && b.allows(u, from, to) && (best < 0 || p.open[to].preferredTo(&p.open[best])) {
					best = to
				}
			}
			if best >= 0 {
				source.Load--
				moves = append(moves, b.move(u, from, best))
			}
		}
	}
	return moves
}
