package placement

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

const (
	gigabyte = 1e9
	// A round of the simulation is a minute. The rebalancer moves peers and leaders several times a minute.
	peerMovesPerRound, leaderMovesPerRound = 64, 128
	// flapRounds is how long a move is remembered.
	flapRounds = 10
	// retiredRounds is how long the parent of a split is kept.
	retiredRounds = 10
)

// simulation is a region in which moves take effect at once. It leaves Group.Avoid empty, so only
// the tolerances prevent flapping.
type simulation struct {
	t      *testing.T
	random *rand.Rand
	round  int
	zones  int
	nodes  []Node
	left   map[cluster.NodeID]bool
	groups []Group
	// facts is indexed by group ID.
	facts []groupFacts
	// departed is the round in which a group's peer or leader left a node.
	departed map[departure]int
	splits   int
}

type groupFacts struct {
	// requests is the true rate, which the balancer sees with noise.
	requests float64
	measured Rate
	growth   int64
	retired  int
}

type departure struct {
	group  cluster.GroupID
	node   cluster.NodeID
	leader bool
}

// newSimulation places groups by count alone. Sizes are log-normal, and larger on the first ten
// nodes. Rates follow a power law.
func newSimulation(t *testing.T, seed uint64, nodes, zones, groups int) *simulation {
	s := &simulation{t: t, zones: zones, random: rand.New(rand.NewPCG(seed, 0)), left: map[cluster.NodeID]bool{}, departed: map[departure]int{}}
	s.facts = make([]groupFacts, cluster.CatalogGroup+1)
	s.join(nodes)
	for range groups {
		peers, median := Peers(s.nodes), 0.5*gigabyte
		if slices.ContainsFunc(s.nodes[:10], func(n Node) bool { return n.ID == peers[0] }) {
			median *= 4
		}
		bytes := min(median*math.Exp(1.5*s.random.NormFloat64()), 9.9*gigabyte)
		requests := min(20/math.Pow(1-s.random.Float64(), 0.8), 4000)
		s.addGroup(peers, int64(bytes), groupFacts{requests: requests, growth: int64(requests * 1e5)})
	}
	return s
}

func (s *simulation) join(count int) {
	for range count {
		n := len(s.nodes)
		s.nodes = append(s.nodes, Node{ID: cluster.NodeID(fmt.Sprint("n", n)), Zone: fmt.Sprint(n % s.zones)})
	}
}

func (s *simulation) addGroup(peers []cluster.NodeID, bytes int64, f groupFacts) {
	s.groups = append(s.groups, Group{ID: cluster.GroupID(len(s.facts)), Peers: slices.Clone(peers), Usage: Usage{Bytes: bytes}})
	s.facts = append(s.facts, f)
}

// grow adds a round's data, splits groups above 10 GB, and deletes old parents.
func (s *simulation) grow() {
	for i := range len(s.groups) {
		g, f := s.groups[i], s.facts[s.groups[i].ID]
		if g.Bytes += f.growth; g.Bytes > 10*gigabyte {
			for range 2 {
				s.addGroup(g.Peers, g.Bytes/2, groupFacts{requests: f.requests / 2, growth: f.growth / 2})
			}
			g.Retired, g.Bytes = true, 0.1*gigabyte
			s.facts[g.ID] = groupFacts{retired: s.round}
			s.splits++
		}
		s.groups[i] = g
	}
}

// step measures the load with noise of up to 30%, and carries out one round of moves.
func (s *simulation) step() (moves int) {
	s.round++
	s.groups = slices.DeleteFunc(s.groups, func(g Group) bool { return g.Retired && s.round > s.facts[g.ID].retired+retiredRounds })
	for i := range s.groups {
		g := &s.groups[i]
		f := &s.facts[g.ID]
		f.measured.Add(60*f.requests*(0.7+0.6*s.random.Float64()), time.Minute)
		g.Requests, g.Writes = f.measured.PerSecond, f.measured.PerSecond/2
	}
	r := s.region()
	peerMoves := r.Moves(peerMovesPerRound)
	for _, m := range peerMoves {
		peers := s.record(m, false).Peers
		before := r.zones(peers)
		if slices.Contains(peers, m.To) {
			s.t.Fatalf("%v puts two peers on a node", m)
		}
		peers[slices.Index(peers, m.From)] = m.To
		if after := r.zones(peers); after < max(before, Replication) && len(s.left) == 0 || after < before {
			s.t.Fatalf("%v leaves %v in %d zones", m, peers, after)
		}
	}
	leaderMoves := r.LeaderMoves(leaderMovesPerRound)
	for _, m := range leaderMoves {
		peers := s.record(m, true).Peers
		to := slices.Index(peers, m.To)
		peers[0], peers[to] = peers[to], peers[0]
	}
	return len(peerMoves) + len(leaderMoves)
}

func (s *simulation) region() *Region {
	r := &Region{Up: map[cluster.NodeID]bool{}, Groups: s.groups}
	load := map[cluster.NodeID]int{}
	if len(s.left) > 0 {
		r.Excluded = s.left
		for _, g := range s.groups {
			for _, id := range g.Peers {
				load[id]++
			}
		}
	}
	for _, n := range s.nodes {
		if r.Up[n.ID], n.Load = true, load[n.ID]; !s.left[n.ID] {
			r.Eligible = append(r.Eligible, n)
		}
	}
	return r
}

// record notes a move and returns its group. A peer must not return to a node that it has just
// left. A leader may, since moving peers and nodes change what is best, but must not leave again.
func (s *simulation) record(m Move, leader bool) *Group {
	recent := func(node cluster.NodeID) bool {
		when, ok := s.departed[departure{m.Group, node, leader}]
		return ok && s.round-when <= flapRounds
	}
	if recent(m.To) && (!leader || recent(m.From)) {
		s.t.Errorf("round %d: %v is flapping (leader: %v)", s.round, m, leader)
	}
	s.departed[departure{m.Group, m.From, leader}] = s.round
	return s.group(m.Group)
}

func (s *simulation) group(id cluster.GroupID) *Group {
	i, _ := slices.BinarySearchFunc(s.groups, id, func(g Group, id cluster.GroupID) int { return int(g.ID) - int(id) })
	return &s.groups[i]
}

// imbalance returns the heaviest node's bytes and true leader load, as multiples of the mean.
func (s *simulation) imbalance() (bytes, requests float64) {
	stored, led := map[cluster.NodeID]float64{}, map[cluster.NodeID]float64{}
	for _, g := range s.groups {
		led[g.Peers[0]] += s.facts[g.ID].requests
		for _, id := range g.Peers {
			stored[id] += float64(g.Bytes)
		}
	}
	ratio := func(totals map[cluster.NodeID]float64) float64 {
		var sum, largest float64
		for id, total := range totals {
			if s.left[id] {
				s.t.Errorf("round %d: %v has not been drained", s.round, id)
			}
			sum, largest = sum+total, max(largest, total)
		}
		return largest * float64(len(s.nodes)-len(s.left)) / sum
	}
	return ratio(stored), ratio(led)
}

// run simulates rounds, and checks the balance in each of the last ones.
func (s *simulation) run(phase string, rounds, checked int, growing bool) (moves int) {
	var worstBytes, worstRequests float64
	for i := range rounds {
		if growing {
			s.grow()
		}
		moves += s.step()
		if i >= rounds-checked {
			bytes, requests := s.imbalance()
			worstBytes, worstRequests = max(worstBytes, bytes), max(worstRequests, requests)
		}
	}
	s.t.Logf("%s: %d moves; at most %.2f times the mean in bytes and %.2f in leader load", phase, moves, worstBytes, worstRequests)
	if worstBytes > 1.2 || worstRequests > 1.2 {
		s.t.Errorf("%s: a node is above 1.2 times the mean", phase)
	}
	return moves
}

func TestLargeRegionStaysBalanced(t *testing.T) {
	s := newSimulation(t, 1, 100, 4, 10_000)
	if bytes, requests := s.imbalance(); bytes < 1.2 || requests < 1.5 {
		t.Fatalf("the region starts too even to show anything: %.2f, %.2f", bytes, requests)
	}
	s.run("start", 20, 5, false)
	s.run("growth and splits", 30, 30, true)
	s.join(8)
	s.run("8 nodes join", 30, 10, true)
	for _, n := range s.nodes[:4] {
		s.left[n.ID] = true
	}
	s.run("4 nodes leave", 25, 3, true)
	s.run("growth ends", 10, 10, false)
	if moves := s.run("noise only", 30, 30, false); moves > 30 {
		t.Errorf("noise alone caused %d moves in 30 rounds", moves)
	}
	if s.splits < 100 {
		t.Errorf("only %d groups split", s.splits)
	}
}
