package placement

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
)

const (
	// A round stands for several passes of the rebalancer, so a node has more moves in one.
	healingMovesPerNode = 48
	// A node loses its peers after replaceRounds, and the moves to it after stallRounds.
	replaceRounds, stallRounds = 2, 1
	faultRounds                = 10
	maxHealingRounds           = 100
)

// healing is a simulation with faults, in which moves take time and disk space.
type healing struct {
	*simulation
	hosts   map[cluster.NodeID]*simulatedHost
	zoneOf  map[cluster.NodeID]string
	flights map[cluster.GroupID]*flight
	// The counters show that a seed has exercised the planner.
	moves, abandoned, spaceWaits int
}

type simulatedHost struct {
	// downSince is the round in which the node failed, or 0.
	downSince int
	// capacity is the space for peers, and used what they take.
	capacity, used int64
	peers          int
}

func (h *simulatedHost) up() bool   { return h.downSince == 0 }
func (h *simulatedHost) full() bool { return h.used >= h.capacity }

// flight is a move in progress. The source stays a voter until the target has its copy.
type flight struct {
	from, to cluster.NodeID
	rounds   int
}

const ampleDisk = 100_000 * gigabyte

func newHealing(t *testing.T, seed uint64) *healing {
	h := &healing{
		simulation: newSimulation(t, seed, 100, 3+int(seed%3), 10_000),
		hosts:      map[cluster.NodeID]*simulatedHost{}, zoneOf: map[cluster.NodeID]string{}, flights: map[cluster.GroupID]*flight{},
	}
	for _, n := range h.nodes {
		h.hosts[n.ID], h.zoneOf[n.ID] = &simulatedHost{capacity: ampleDisk}, n.Zone
	}
	h.groups[0].ID = cluster.CatalogGroup
	for i := range h.groups {
		g := &h.groups[i]
		g.Retired = i%50 == 1
		for _, id := range g.Peers {
			h.store(id, g, 1)
		}
	}
	return h
}

// store adds a copy of a group to a node, or removes one if count is -1.
func (h *healing) store(id cluster.NodeID, g *Group, count int) {
	h.hosts[id].used += int64(count) * g.Bytes
	h.hosts[id].peers += count
}

func (h *healing) anyNode() cluster.NodeID { return h.nodes[h.random.IntN(len(h.nodes))].ID }

// injectFaults fails a zone early on, and at any time fails, drains and fills nodes.
func (h *healing) injectFaults(zone string, from, until int) {
	for _, n := range h.nodes {
		switch host := h.hosts[n.ID]; {
		case n.Zone != zone:
		case h.round == from:
			host.downSince = h.round
		case h.round == until:
			host.downSince = 0
		}
	}
	switch h.random.IntN(5) {
	case 0:
		h.hosts[h.anyNode()].downSince = h.round
	case 1:
		h.left[h.anyNode()] = true
	case 2: // all disks are nearly full
		for _, n := range h.nodes {
			h.hosts[n.ID].capacity = h.hosts[n.ID].used + h.random.Int64N(40*gigabyte)
		}
	}
	for range 3 {
		host := h.hosts[h.anyNode()]
		host.capacity = host.used
	}
}

// changeCatalog deletes some groups, and creates others on the nodes that are up.
func (h *healing) changeCatalog() {
	candidates := slices.DeleteFunc(slices.Clone(h.nodes), func(n Node) bool { return !h.hosts[n.ID].up() || h.left[n.ID] })
	for range 5 {
		if at := 1 + h.random.IntN(len(h.groups)-1); h.flights[h.groups[at].ID] == nil {
			for _, id := range h.groups[at].Peers {
				h.store(id, &h.groups[at], -1)
			}
			h.groups = slices.Delete(h.groups, at, at+1)
		}
		h.addGroup(Peers(candidates), 0, groupFacts{})
		g := &h.groups[len(h.groups)-1]
		for _, id := range g.Peers {
			h.store(id, g, 1)
		}
	}
}

// leader returns the first voter that is up, if a quorum is.
func (h *healing) leader(g *Group, f *flight) (leader cluster.NodeID) {
	up := 0
	for _, id := range slices.Backward(g.Peers) {
		if f != nil && id == f.to {
			id = f.from
		}
		if h.hosts[id].up() {
			leader = id
			up++
		}
	}
	if 2*up <= len(g.Peers) {
		return ""
	}
	return leader
}

// advance continues the moves in progress.
func (h *healing) advance() {
	for i := range h.groups {
		g := &h.groups[i]
		if f := h.flights[g.ID]; f != nil && h.leader(g, f) != "" && h.hosts[f.to].up() && !h.hosts[f.to].full() {
			if f.rounds--; f.rounds == 0 {
				h.store(f.from, g, -1)
				h.store(f.to, g, 1)
				delete(h.flights, g.ID)
			}
		}
	}
}

// observe describes the region as the rebalancer does.
func (h *healing) observe(traffic bool) *Region {
	for i := range h.groups {
		g := &h.groups[i]
		f := h.flights[g.ID]
		g.Leader = h.leader(g, f)
		// A leader that has not seen its group's latest record counts as changing.
		g.Frozen, g.Changing = g.Leader == "", g.Leader != "" && (f != nil || traffic && h.random.IntN(50) == 0)
		g.Incoming, g.Holders, g.Outgoing = nil, nil, ""
		if f != nil {
			g.Incoming, g.Holders = []cluster.NodeID{f.to}, []cluster.NodeID{f.from}
			if source := h.hosts[f.from]; source.up() && !source.full() {
				g.Outgoing = f.from
			}
		}
	}
	r := &Region{
		Groups: h.groups, NodeZones: h.zoneOf, Copies: Replication,
		Up: map[cluster.NodeID]bool{}, Excluded: map[cluster.NodeID]bool{}, Stalled: map[cluster.NodeID]bool{},
	}
	for _, n := range h.nodes {
		host := h.hosts[n.ID]
		r.Up[n.ID] = host.up()
		r.Excluded[n.ID] = h.left[n.ID] || !host.up() && h.round >= host.downSince+replaceRounds
		r.Stalled[n.ID] = host.full() || !host.up() && h.round >= host.downSince+stallRounds
		if n.Load, n.FreeBytes = host.peers, max(1, host.capacity-host.used); host.up() && !r.Excluded[n.ID] {
			r.Eligible = append(r.Eligible, n)
		}
	}
	return r
}

// step runs one round. It reports whether the region is at rest.
func (h *healing) step(traffic bool) (rests bool) {
	if traffic {
		h.changeCatalog()
	}
	h.advance()
	r := h.observe(traffic)
	plan := r.Plan(Limits{Total: 5000, PerNode: healingMovesPerNode})
	moved, targets, senders := map[cluster.GroupID]bool{}, map[cluster.NodeID]bool{}, map[cluster.NodeID]bool{}
	for _, m := range plan.Moves {
		if moved[m.Group] {
			h.t.Fatalf("round %d: %v is the group's second move", h.round, m)
		}
		moved[m.Group] = true
		if traffic && h.random.IntN(20) == 0 {
			continue // the group's record has changed since the status snapshot
		}
		if g := h.group(m.Group); h.start(r, g, m) {
			targets[m.To], senders[g.Leader] = true, true
		}
	}
	h.checkLimits(r, targets, senders)
	for _, w := range plan.Waits {
		if w.Blocker == NoSpace {
			h.spaceWaits++
		}
	}
	return len(plan.Moves)+len(plan.Waits)+len(h.flights) == 0
}

// start checks a move and begins it. It reports whether the move copies data.
func (h *healing) start(r *Region, g *Group, m Move) (copies bool) {
	at, f := slices.Index(g.Peers, m.From), h.flights[g.ID]
	undo := f != nil && m.From == f.to && m.To == f.from
	if at < 0 || slices.Contains(g.Peers, m.To) || g.Leader == "" || !r.Up[m.To] || r.Stalled[m.To] || r.Excluded[m.To] && !undo {
		h.t.Fatalf("round %d: %v is not valid for %+v", h.round, m, g)
	}
	before := h.zoneCount(g)
	g.Peers[at] = m.To
	if h.zoneCount(g) < before && !r.Excluded[m.From] && f == nil {
		h.t.Fatalf("round %d: %v gives up a zone without need", h.round, m)
	}
	h.moves++
	source := m.From
	switch {
	case f != nil && m.From == f.to:
		h.abandoned++
		source = f.from
	case f != nil: // a second peer is lost; the simulation follows only the later move
		h.store(f.from, g, -1)
		h.store(f.to, g, 1)
	}
	if undo {
		delete(h.flights, g.ID)
		return false
	}
	h.flights[g.ID] = &flight{from: source, to: m.To, rounds: 1 + h.random.IntN(10)/9}
	return true
}

// checkLimits checks that the nodes with new moves are within their limit, and have space for all
// that is on its way to them.
func (h *healing) checkLimits(r *Region, targets, senders map[cluster.NodeID]bool) {
	receiving, sending, arriving := map[cluster.NodeID]int{}, map[cluster.NodeID]int{}, map[cluster.NodeID]int64{}
	for id, f := range h.flights {
		g := h.group(id)
		arriving[f.to] += g.Bytes
		if g.Leader != "" && r.Up[f.to] && !r.Stalled[f.to] && g.Bytes >= smallBytes {
			receiving[f.to]++
			sending[g.Leader]++
		}
	}
	for id, host := range h.hosts {
		if targets[id] && receiving[id] > healingMovesPerNode || senders[id] && sending[id] > healingMovesPerNode {
			h.t.Fatalf("round %d: %s receives %d peers and sends %d", h.round, id, receiving[id], sending[id])
		}
		if targets[id] && host.used+arriving[id] > host.capacity {
			h.t.Fatalf("round %d: %s is to receive %d bytes, and has %d free", h.round, id, arriving[id], host.capacity-host.used)
		}
	}
}

func (h *healing) zoneCount(g *Group) (count int) {
	for i, id := range g.Peers {
		if !slices.ContainsFunc(g.Peers[:i], func(other cluster.NodeID) bool { return h.zoneOf[other] == h.zoneOf[id] }) {
			count++
		}
	}
	return count
}

// checkHealed checks the rules of a region at rest.
func (h *healing) checkHealed() {
	for i := range h.groups {
		g := &h.groups[i]
		if len(g.Peers) != Replication || h.zoneCount(g) != Replication || slices.ContainsFunc(g.Peers, func(id cluster.NodeID) bool { return h.left[id] }) {
			h.t.Fatalf("%v is on %v; drained nodes: %v", g.ID, g.Peers, h.left)
		}
	}
	// With three zones no peer can leave its own, so each has its own mean.
	pool := func(n Node) string {
		if h.zones == Replication {
			return n.Zone
		}
		return ""
	}
	active := slices.DeleteFunc(slices.Clone(h.nodes), func(n Node) bool { return h.left[n.ID] })
	bytes, nodes := map[string]float64{}, map[string]float64{}
	for _, n := range active {
		bytes[pool(n)] += float64(h.hosts[n.ID].used)
		nodes[pool(n)]++
	}
	for _, n := range active {
		if ratio := float64(h.hosts[n.ID].used) * nodes[pool(n)] / bytes[pool(n)]; ratio > 1.2 {
			h.t.Errorf("%s has %.2f times the mean in bytes", n.ID, ratio)
		}
	}
}

func (h *healing) run() {
	zone, from := h.zoneOf[h.anyNode()], 1+h.random.IntN(3)
	until := from + replaceRounds + 1 + h.random.IntN(faultRounds)
	for h.round = 1; h.round <= faultRounds; h.round++ {
		h.injectFaults(zone, from, until)
		h.step(true)
	}
	for _, host := range h.hosts {
		host.downSince, host.capacity = 0, ampleDisk
	}
	for ; !h.step(h.round <= 2*faultRounds) || h.round <= 2*faultRounds; h.round++ {
		if h.round > faultRounds+maxHealingRounds {
			h.t.Fatalf("the region is not at rest %d rounds after the faults", maxHealingRounds)
		}
	}
	h.checkHealed()
	h.t.Logf("at rest after %d rounds: %d moves, %d abandoned, %d waits for space", h.round, h.moves, h.abandoned, h.spaceWaits)
}

// TestRegionHeals runs PLACEMENT_SEEDS seeds, starting with PLACEMENT_FROM.
func TestRegionHeals(t *testing.T) {
	setting := func(name string, fallback uint64) uint64 {
		text := os.Getenv(name)
		if text == "" {
			return fallback
		}
		value, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return value
	}
	from, count := setting("PLACEMENT_FROM", 0), setting("PLACEMENT_SEEDS", 3)
	var abandoned, spaceWaits int
	for seed := from; seed < from+count; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			h := newHealing(t, seed)
			h.run()
			abandoned, spaceWaits = abandoned+h.abandoned, spaceWaits+h.spaceWaits
		})
	}
	if from == 0 && count >= 3 && (abandoned == 0 || spaceWaits == 0) {
		t.Errorf("the faults were too mild: %d abandoned moves, %d waits for space", abandoned, spaceWaits)
	}
}
