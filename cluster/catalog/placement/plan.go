package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
)

const (
	// A move takes largeSlots of a node's slots, or one if the group has less than smallBytes. The
	// time of a small move goes into round trips, and not into copying.
	largeSlots = 4
	smallBytes = 16 << 20
)

// Limits bounds the moves of a Plan.
type Limits struct {
	// Total is how many moves one plan may start.
	Total int
	// PerNode is how many peers a node may receive at a time, and how many it may send. Moves in
	// progress count, and a small group counts a quarter. Zero is no limit.
	PerNode int
}

// Plan is the next moves, and the necessary ones that cannot start.
type Plan struct {
	Moves []Move
	// Waits omits the groups that only wait for their turn.
	Waits []Wait
}

// Wait is a group that needs a move and cannot get one.
type Wait struct {
	Group cluster.GroupID
	// Node is the node that the peer should leave. It is empty if the group lacks a peer or a zone.
	Node    cluster.NodeID
	Blocker Blocker
}

// Blocker is why a move cannot start.
type Blocker string

// The reasons why a move cannot start.
const (
	NoSpace   Blocker = "noSpace"   // the eligible nodes lack free space
	PeerLimit Blocker = "peerLimit" // the eligible nodes have reached Node.MaxPeers
	NoTarget  Blocker = "noTarget"  // no open node is eligible
	NoQuorum  Blocker = "noQuorum"  // half of the group's peers or more are down, or would be
	Frozen    Blocker = "frozen"    // see Group.Frozen

	// busy means that the move can start once others have ended.
	busy Blocker = "busy"
)

// Plan decides the next moves, at most one for a group. It first repairs groups, those with the
// fewest live copies first, then spreads them over zones, then evens out nodes. It does not change r.
func (r *Region) Plan(limits Limits) Plan {
	p := newPlanner(r, limits)
	var needs []need
	for i := range r.Groups {
		if n, ok := p.needOf(&r.Groups[i]); ok {
			needs = append(needs, n)
		}
	}
	slices.SortStableFunc(needs, func(a, b need) int { return cmp.Compare(a.rank, b.rank) })
	var plan Plan
	queued := false
	for _, n := range needs {
		if len(plan.Moves) >= limits.Total {
			return plan
		}
		switch m, blocker := p.meet(n); blocker {
		case "":
			plan.Moves = append(plan.Moves, m)
			p.record(n.group, m)
		case busy:
			queued = true
		default:
			plan.Waits = append(plan.Waits, Wait{Group: n.group.ID, Node: m.From, Blocker: blocker})
		}
	}
	if len(plan.Moves) == 0 && !queued && !r.RepairOnly {
		plan.Moves = p.spreadPeers(limits.Total)
	}
	return plan
}

// nodeState is a node during one plan.
type nodeState struct {
	Node
	// zone numbers Node.Zone.
	zone                    int
	up, left, stalled, busy bool
	// sending and receiving are the slots in use, and reserved the bytes on their way here.
	sending, receiving int
	reserved           int64
}

// fits reports whether a node has disk space for a peer besides those on their way. A peer needs twice its
// size, which leaves a margin for compactions and for an underestimate.
func (n *nodeState) fits(g *Group) bool {
	return (n.FreeBytes == 0 || 2*(n.reserved+g.DiskBytes()) < n.FreeBytes) && !slices.Contains(g.RefusedBy, n.ID)
}

// planner is the working state of Region.Plan.
type planner struct {
	region *Region
	// open corresponds to Region.Eligible. nodes has those and every other node that has been looked up.
	open  []nodeState
	nodes map[cluster.NodeID]*nodeState
	// zones has the open nodes of each zone, by the numbers in zoneNumbers.
	zones       [][]*nodeState
	zoneNumbers map[string]int
	// slots is each node's limit. Balancing stops at balanceSlots, so that a repair can always start.
	slots, balanceSlots int
}

func newPlanner(r *Region, limits Limits) *planner {
	p := &planner{
		region: r, open: make([]nodeState, len(r.Eligible)), nodes: make(map[cluster.NodeID]*nodeState, len(r.Eligible)),
		zoneNumbers: map[string]int{}, slots: math.MaxInt, balanceSlots: math.MaxInt,
	}
	if limits.PerNode > 0 {
		p.slots, p.balanceSlots = largeSlots*limits.PerNode, largeSlots*max(1, limits.PerNode-1)
	}
	for i, n := range r.Eligible {
		state := &p.open[i]
		p.addNode(state, n)
		p.zones[state.zone] = append(p.zones[state.zone], state)
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		for _, id := range g.Incoming {
			if target := p.node(id); g.Changing && target.up && !target.stalled {
				p.reserve(g, target)
			} else { // nothing is being sent
				target.reserved += g.DiskBytes()
			}
		}
	}
	return p
}

func (p *planner) addNode(state *nodeState, n Node) {
	r := p.region
	if zone, ok := r.Zones[n.ID]; ok {
		n.Zone = zone
	}
	zone, ok := p.zoneNumbers[n.Zone]
	if !ok {
		zone, p.zoneNumbers[n.Zone] = len(p.zones), len(p.zones)
		p.zones = append(p.zones, nil)
	}
	*state = nodeState{Node: n, zone: zone, up: r.Up[n.ID], left: r.Excluded[n.ID], stalled: r.Stalled[n.ID], busy: r.Busy[n.ID]}
	p.nodes[n.ID] = state
}

func (p *planner) node(id cluster.NodeID) *nodeState {
	state := p.nodes[id]
	if state == nil {
		zone, ok := p.region.NodeZones[id]
		if !ok {
			zone = "\x00" + string(id) // a zone of its own
		}
		state = new(nodeState)
		p.addNode(state, Node{ID: id, Zone: zone})
	}
	return state
}

// slots is what a move of the group takes of its sender's and its target's limit.
func (g *Group) slots() int {
	if g.Bytes < smallBytes {
		return 1
	}
	return largeSlots
}

// maySend reports whether the leader of a group can send one more copy within a limit of slots.
func (p *planner) maySend(g *Group, limit int) bool {
	return g.Leader == "" || p.node(g.Leader).sending+g.slots() <= limit
}

// mayBalance reports whether a node can receive a peer that moves only for balance.
func (p *planner) mayBalance(g *Group, to *nodeState) bool {
	return to.fits(g) && to.receiving+g.slots() <= p.balanceSlots && !slices.Contains(g.Holders, to.ID)
}

// reserve accounts for a copy of a group on its way to a node.
func (p *planner) reserve(g *Group, to *nodeState) {
	to.receiving += g.slots()
	to.reserved += g.DiskBytes()
	if g.Leader != "" {
		p.node(g.Leader).sending += g.slots()
	}
}

// record accounts for a move that has been planned.
func (p *planner) record(g *Group, m Move) {
	if m.From != "" {
		p.node(m.From).Load--
	}
	if m.To != "" && m.To != g.Outgoing {
		to := p.node(m.To)
		to.Load++
		p.reserve(g, to)
	}
}
