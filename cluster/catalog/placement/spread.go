package placement

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// The dimensions of the balancers. Moving a peer copies its data, so writes have a wide tolerance.
var (
	writesDimension = dimension{floor: 1000, tolerance: 0.3, low: 1.1, high: 1.4, volatile: true}
	bytesDimension  = dimension{floor: 256 << 20, tolerance: 0.1, low: 1.03, high: 1.1}
	leaderDimension = dimension{floor: 200, tolerance: 0.1, low: 0.9, high: 1.1, volatile: true}
	countDimension  = dimension{floor: 1, tolerance: 0.05}
)

// Usage is what is known of a group's size and load. The zero value is an empty, idle group.
type Usage struct {
	// Bytes is the size of one peer.
	Bytes int64
	// Writes is what each peer applies in a second, and Requests what the leader serves.
	Writes, Requests float64
	// Unmeasured is set while the rates are too recent to be a reason for moving the group.
	Unmeasured bool
	// Followed is the node of the clients that the leader follows, if it does.
	Followed cluster.NodeID
}

// smoothing is the time constant of Rate.
const smoothing = 2 * time.Minute

// Rate is an exponentially weighted moving average. The zero value has no measurements.
type Rate struct {
	PerSecond float64
	// Measured is the time that the measurements cover.
	Measured time.Duration
}

// Add takes the count of a period. The first periods weigh equally, so there is no bias towards zero.
func (r *Rate) Add(count float64, period time.Duration) {
	r.Measured += period
	weight := period.Seconds() / min(r.Measured, smoothing+period).Seconds()
	r.PerSecond += weight * (count/period.Seconds() - r.PerSecond)
}

// spreadPeers plans moves that even out writes, then bytes, then the number of peers.
func (p *planner) spreadPeers(limit int) []Move {
	r := p.region
	b, units, _ := r.newBalancer(writesDimension, bytesDimension, countDimension)
	zones := r.zoneNumbers()
	// With one zone for each peer, no peer can leave its zone, and a smaller zone has fuller nodes.
	if len(slices.Compact(slices.Sorted(slices.Values(zones)))) == Replication {
		for i, zone := range zones {
			b.bins[i].pool = zone
		}
	}
	b.allows = func(u *unit, from, to int) bool {
		if !keepsZones(zones, u.peers, from, to) {
			return false
		}
		u.fixed = !p.maySend(u.group, p.balanceSlots) // for the rest of this plan
		return !u.fixed && p.mayBalance(u.group, &p.open[to]) &&
			(r.Zones == nil || r.Zones.allows(u.group.Peers, r.Eligible[from].ID, r.Eligible[to].ID))
	}
	b.accepts = func(to int) bool {
		return !r.Eligible[to].LowSpace && !p.open[to].stalled && !p.open[to].busy && p.open[to].receiving < p.balanceSlots &&
			!p.open[to].exceeds(fillPercent, 1)
	}
	b.moved = func(u *unit, to int) {
		p.open[to].Load++
		p.reserve(u.group, &p.open[to])
	}
	for i := range units {
		u := &units[i]
		u.weight = weights{writesDimension.weigh(u.group.Writes), bytesDimension.weigh(float64(u.group.Bytes)), u.group.count()}
		u.fixed = u.fixed || slices.Contains(u.peers, -1) && !r.quorate(u.group.Peers, "")
		for _, node := range u.peers {
			if node >= 0 {
				b.add(u, node)
			}
		}
	}
	if moves := p.shedPeers(b, limit); len(moves) > 0 {
		return moves
	}
	return b.plan(limit)
}

// LeaderMoves plans up to limit changes of a group's preferred leader, which is its first peer, to
// another of its peers. They even out requests, then the number of leaders.
func (r *Region) LeaderMoves(limit int) []Move {
	b, units, index := r.newBalancer(leaderDimension, countDimension)
	b.allows = func(u *unit, _, to int) bool { return slices.Contains(u.peers, to) }
	for i := range units {
		u := &units[i]
		requests := leaderDimension.weigh(u.group.Requests)
		// A leader that follows its clients stays with them, whichever node is preferred.
		if node, ok := index[u.group.Followed]; ok {
			b.add(&unit{weight: weights{requests}, fixed: true}, node)
			requests = 0
		}
		u.weight = weights{requests, u.group.count()}
		// Nodes find the catalog by the order of its peers.
		u.fixed = u.fixed || u.group.ID == cluster.CatalogGroup
		if len(u.peers) > 0 && u.peers[0] >= 0 {
			b.add(u, u.peers[0])
		}
	}
	return b.plan(limit)
}

// newBalancer returns a balancer of empty nodes, a weightless unit for each group, and the index of
// each open node.
func (r *Region) newBalancer(dimensions ...dimension) (*balancer, []unit, map[cluster.NodeID]int) {
	index := make(map[cluster.NodeID]int, len(r.Eligible))
	for i, n := range r.Eligible {
		index[n.ID] = i
	}
	units := make([]unit, len(r.Groups))
	peers := make([]int, 0, Replication*len(r.Groups))
	for i := range r.Groups {
		g, first := &r.Groups[i], len(peers)
		for _, id := range g.Peers {
			node, open := index[id]
			if !open {
				node = -1
			}
			peers = append(peers, node)
		}
		units[i] = unit{group: g, peers: peers[first:], fixed: g.Frozen || g.Changing}
	}
	return &balancer{dimensions: dimensions, nodes: r.Eligible, bins: make([]bin, len(r.Eligible))}, units, index
}

// count is a group's weight among peers or leaders. A retired one weighs only what it holds.
func (g *Group) count() float64 {
	if g.Retired {
		return 0
	}
	return 1
}

// zoneNumbers numbers the zones of the open nodes.
func (r *Region) zoneNumbers() []int {
	zones := make([]int, len(r.Eligible))
	for i, n := range r.Eligible {
		zones[i] = slices.IndexFunc(r.Eligible, func(first Node) bool { return first.Zone == n.Zone })
	}
	return zones
}

// keepsZones reports whether a move leaves a group on as many nodes and in as many zones.
func keepsZones(zones, peers []int, from, to int) bool {
	sourceShared, targetTaken := false, false
	for _, peer := range peers {
		switch {
		case peer == to:
			return false
		case peer == from:
		case peer < 0: // its zone may be the target's
			targetTaken = true
		default:
			sourceShared = sourceShared || zones[peer] == zones[from]
			targetTaken = targetTaken || zones[peer] == zones[to]
		}
	}
	return zones[from] == zones[to] || sourceShared || !targetTaken
}
