package placement

import (
	"cmp"
	"slices"
)

const (
	// maxDimensions is how many quantities one balancer evens out.
	maxDimensions = 3
	// maxShare is the largest part of the gap between two nodes that a move may carry. Above a half
	// the nodes change places, and close to the whole, noise would move the group back.
	maxShare = 2.0 / 3
	// negligible is the part of a dimension's floor below which a group weighs nothing.
	negligible = 1.0 / 32
)

// dimension is a quantity that is evened out over nodes.
type dimension struct {
	// Two nodes may differ by floor, or by the fraction tolerance of the heavier one.
	floor, tolerance float64
	// A node sheds weight only above high times the mean. Moves for later dimensions may fill it up to
	// low times the mean. The space between the two absorbs noise.
	low, high float64
	// volatile is set for request rates.
	volatile bool
}

func (d dimension) allowedGap(total float64) float64 { return max(d.floor, d.tolerance*total) }

// weigh rounds a small amount down to zero, so that idle and empty groups move freely.
func (d dimension) weigh(amount float64) float64 {
	if amount < d.floor*negligible {
		return 0
	}
	return amount
}

// weights has one value for each dimension.
type weights [maxDimensions]float64

// unit is a group's weight on a node: that of a peer, or of the leader.
type unit struct {
	group  *Group
	weight weights
	// peers has the group's nodes as indexes of Region.Eligible, or -1 for those that are not eligible.
	peers []int
	// fixed is set if the unit must not move, or has moved.
	fixed bool
}

// bin is an open node.
type bin struct {
	total weights
	// Nodes of one pool can exchange weight, and mean is their average.
	pool  int
	mean  weights
	units []*unit
}

// balancer evens out several dimensions, in order of priority. A move lowers the excess over the high
// mark in one dimension and raises it in no earlier one, so under a steady load the moves end.
type balancer struct {
	dimensions []dimension
	bins       []bin
	// allows reports whether the placement rules permit a move.
	allows func(u *unit, from, to int) bool
	// accepts, if set, reports whether a node can take any unit. moved, if set, is told of each move.
	accepts func(to int) bool
	moved   func(u *unit, to int)
	// nodes describes bins.
	nodes []Node
}

// add puts a unit on a node.
func (b *balancer) add(u *unit, node int) {
	for d := range b.dimensions {
		b.bins[node].total[d] += u.weight[d]
	}
	if !u.fixed {
		b.bins[node].units = append(b.bins[node].units, u)
	}
}

// plan returns up to limit moves, at most one for each group.
func (b *balancer) plan(limit int) (moves []Move) {
	b.computeMeans()
	for d := range b.dimensions {
		exhausted := make([]bool, len(b.bins))
		for len(moves) < limit {
			m, ok := b.next(d, exhausted)
			if !ok {
				break
			}
			moves = append(moves, m)
		}
	}
	return moves
}

func (b *balancer) computeMeans() {
	sums, sizes := map[int]weights{}, map[int]float64{}
	for _, node := range b.bins {
		sum := sums[node.pool]
		for d := range sum {
			sum[d] += node.total[d]
		}
		sums[node.pool] = sum
		sizes[node.pool]++
	}
	for i := range b.bins {
		node := &b.bins[i]
		for d, sum := range sums[node.pool] {
			node.mean[d] = sum / sizes[node.pool]
		}
	}
}

// next makes a move from the heaviest node that has one to the lightest node that can take it.
// It marks the nodes that have none as exhausted.
func (b *balancer) next(d int, exhausted []bool) (Move, bool) {
	order := make([]int, len(b.bins))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(i, j int) int { return cmp.Compare(b.bins[i].total[d], b.bins[j].total[d]) })
	for _, from := range slices.Backward(order) {
		dim, heavy := b.dimensions[d], b.bins[from].total[d]
		if exhausted[from] || heavy <= dim.high*b.bins[from].mean[d] {
			continue
		}
		for _, to := range order {
			if heavy-b.bins[to].total[d] <= dim.allowedGap(heavy) {
				break
			}
			if b.accepts != nil && !b.accepts(to) {
				continue
			}
			if u := b.choose(d, from, to); u != nil {
				return b.move(u, from, to), true
			}
		}
		exhausted[from] = true
	}
	return Move{}, false
}

// choose returns the unit that best evens out two nodes in dimension d, or nil. Among equals it
// prefers the one that does most for the other dimensions.
func (b *balancer) choose(d, from, to int) (best *unit) {
	gap := b.bins[from].total[d] - b.bins[to].total[d]
	var bestGain, bestSideGain float64
	for _, u := range b.bins[from].units {
		weight := u.weight[d]
		gain := weight * (gap - weight)
		if u.fixed || weight == 0 || weight > maxShare*gap || gain < bestGain || !b.allows(u, from, to) {
			continue
		}
		if b.dimensions[d].volatile && (u.group.Unmeasured || slices.Contains(u.group.Avoid, b.nodes[to].ID)) {
			continue
		}
		sideGain, harmless := b.sideEffects(u, d, from, to)
		if harmless && (gain > bestGain || sideGain > bestSideGain) {
			best, bestGain, bestSideGain = u, gain, sideGain
		}
	}
	return best
}

// sideEffects returns how much a move for dimension d evens out the others, and whether it leaves
// the earlier ones no worse.
func (b *balancer) sideEffects(u *unit, d, from, to int) (gain float64, harmless bool) {
	for other, dim := range b.dimensions {
		weight := u.weight[other]
		if other == d || weight == 0 {
			continue
		}
		source, target, mean := b.bins[from].total[other], b.bins[to].total[other], b.bins[to].mean[other]
		hasCapacity := target+weight <= max(dim.low*mean, dim.floor/2)
		evensOut := source-target >= 2*max(weight, dim.tolerance*source)
		if other < d && !hasCapacity && !evensOut {
			return 0, false
		}
		scale := dim.allowedGap(mean)
		gain += weight * (source - target - weight) / (scale * scale)
	}
	return gain, true
}

func (b *balancer) move(u *unit, from, to int) Move {
	for d := range b.dimensions {
		b.bins[from].total[d] -= u.weight[d]
		b.bins[to].total[d] += u.weight[d]
	}
	u.fixed = true
	if b.moved != nil {
		b.moved(u, to)
	}
	return Move{Group: u.group.ID, From: b.nodes[from].ID, To: b.nodes[to].ID}
}
