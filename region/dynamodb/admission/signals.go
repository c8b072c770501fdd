package admission

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/service"
)

const (
	// A node with load asks the others every pollEvery, and uses a response for signalLifetime.
	pollEvery      = 300 * time.Millisecond
	signalLifetime = time.Second
)

var method = rpc.Method[rpc.None, signal]{Number: transport.Pressure, Lane: transport.Control, Timeout: signalLifetime}

// signal is the response of method. Its JSON is a wire format.
type signal struct {
	Busy float64 `json:"busy,omitempty"`
	Debt float64 `json:"debt,omitempty"`
	// Short has the IDs of up to two tables with short requests.
	Short []string `json:"short,omitempty"`

	at time.Time
}

// signals collects the load of the region's nodes. A node that does not respond counts as unloaded.
type signals struct {
	env     *service.Env
	machine Machine

	mu       sync.Mutex
	polled   time.Time
	received map[cluster.NodeID]signal
}

// serve makes the node report its load to the others.
func (s *signals) serve(c *Controller) {
	n := s.env.Node()
	method.HandleFunc(n.Transport(), func(rpc.None) (signal, error) {
		busy, short := c.Report()
		return signal{Busy: busy, Debt: s.machine.debt(n), Short: short}, nil
	})
}

// pollDue returns true once in every pollEvery.
func (s *signals) pollDue() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.polled) < pollEvery {
		return false
	}
	s.polled = time.Now()
	return true
}

func (s *signals) poll(n *node.Node) {
	for _, id := range n.LiveNodes() {
		if id == n.ID() {
			continue
		}
		method.Send(n.Transport(), id, rpc.None{}, func(got signal, err error) {
			if err == nil {
				got.at = time.Now()
				s.mu.Lock()
				defer s.mu.Unlock()
				s.received[id] = got
			}
		})
	}
}

func (s *signals) current() map[cluster.NodeID]signal {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.received, func(_ cluster.NodeID, got signal) bool { return time.Since(got.at) > signalLifetime })
	return maps.Clone(s.received)
}

// pressure implements Options.Pressure.
func (s *signals) pressure(tables []string) map[string]Pressure {
	regional, clusters := s.env.Node(), s.env.Clusters()
	if s.pollDue() {
		s.poll(regional)
	}
	nodes := s.current()
	nodes[regional.ID()] = signal{Debt: s.machine.debt(regional)}
	var short []string
	for _, got := range nodes {
		short = append(short, got.Short...)
	}
	all := make(map[string]Pressure, len(tables))
	for _, id := range tables {
		t, ok := regional.Catalog().State().TableByID(id)
		if !ok {
			continue
		}
		at, err := clusters.Locate(t)
		if err != nil {
			continue
		}
		p := Pressure{Shared: HasOther(short, id)}
		if at.Node != regional {
			p.Debt = s.machine.debt(at.Node) // a strong table
		} else {
			for _, partition := range at.Table.Partitions {
				leader := nodes[leaderOf(regional, partition)]
				p.Busy, p.Debt = max(p.Busy, leader.Busy), max(p.Debt, leader.Debt, quorumDebt(partition.Peers, nodes))
			}
		}
		all[id] = p
	}
	return all
}

// leaderOf returns the leader that the local peer knows, or else the preferred one.
func leaderOf(n *node.Node, p *catalog.Partition) cluster.NodeID {
	if g, ok := n.Peer(p.Group); ok {
		if leader, ok := g.Leader(); ok {
			return leader.Node
		}
	}
	return p.Home()
}

// quorumDebt is the highest debt in the best quorum, so one follower's slow disk slows no writes.
func quorumDebt(peers []cluster.PeerID, nodes map[cluster.NodeID]signal) float64 {
	if len(peers) == 0 {
		return 0
	}
	debts := make([]float64, 0, 8)
	for _, p := range peers {
		debts = append(debts, nodes[p.Node].Debt)
	}
	slices.Sort(debts)
	return debts[len(debts)/2]
}
