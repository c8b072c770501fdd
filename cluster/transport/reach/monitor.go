// Package reach detects partial network partitions: which nodes of a cluster cannot reach each other
// or the linked regions. Each node probes all others, and a probe and its response carry what their
// senders have found.
package reach

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

const (
	probeInterval = time.Second
	// probeTimeout is also how long a report is used.
	probeTimeout = 3 * time.Second
	// paddedBytes does not fit into an Ethernet frame.
	paddedBytes = 1500
)

// Transport is the part of transport.Transport that this package uses.
type Transport interface {
	Call(to cluster.NodeID, lane transport.Lane, m transport.Method, g cluster.GroupID, body []byte, timeout time.Duration, done func([]byte, error))
	LastHandshake(id cluster.NodeID) (transport.Handshake, bool)
}

// Options configures a Monitor.
type Options struct {
	ID cluster.NodeID
	// Nodes lists the cluster's nodes, in order.
	Nodes     func() []cluster.NodeID
	Transport Transport
	// Pad makes probes large, so that a path that drops large packets is found before clients use it.
	// Otherwise they are large only while some link to a live node has a fault, which is when leaders may move.
	Pad bool
}

// report is what a node has found.
type report struct {
	// Nodes omits the links whose state is zero. Regions has all linked regions.
	Nodes   map[cluster.NodeID]State `json:"nodes,omitempty"`
	Regions map[string]State         `json:"regions,omitempty"`
}

// peer is what is known of another node.
type peer struct {
	*link
	// instance identifies its process, and answered says that it has answered since the last round.
	instance uint64
	answered bool
	// report was decoded from body, which last arrived at reported.
	report   *report
	body     []byte
	reported time.Time
}

// Monitor probes the other nodes. It is safe for concurrent use.
type Monitor struct {
	opts        Options
	view        atomic.Pointer[View]
	regionsFunc atomic.Pointer[RegionsFunc]

	mu      sync.Mutex
	peers   map[cluster.NodeID]*peer
	regions map[string]*link
	// body is this node's encoded report. It is nil outside Run, so a node that starts or stops attracts no leaders.
	body []byte
}

// New returns a Monitor.
func New(o Options) *Monitor {
	m := &Monitor{opts: o, peers: map[cluster.NodeID]*peer{}, regions: map[string]*link{}}
	m.view.Store(newView(o.ID, 1))
	return m
}

// RegionsFunc says of each linked region whether it responds. It then tests the suspects with large packets.
type RegionsFunc = func(suspects []string) map[string]bool

// WatchRegions sets the function that each round calls.
func (m *Monitor) WatchRegions(f RegionsFunc) { m.regionsFunc.Store(&f) }

// View returns the findings of the last round.
func (m *Monitor) View() *View { return m.view.Load() }

// CutOff reports whether a node has said that it reaches no majority of a group's voters.
func (m *Monitor) CutOff(id cluster.NodeID, voters []cluster.NodeID) bool {
	return !m.View().hasQuorum(id, voters)
}

// Run probes until ctx ends. It counts rounds instead of time, so a pause of this process breaks no link.
func (m *Monitor) Run(ctx context.Context) {
	for running := true; running; running = loop.Sleep(ctx, probeInterval) {
		others := slices.DeleteFunc(m.opts.Nodes(), func(id cluster.NodeID) bool { return id == m.opts.ID })
		var regions map[string]bool
		if f := m.regionsFunc.Load(); f != nil {
			regions = (*f)(m.newSuspects(time.Now()))
		}
		body := m.round(time.Now(), others, regions)
		for _, id := range others {
			m.opts.Transport.Call(id, transport.Control, transport.Reach, 0, body, probeTimeout, func(body []byte, err error) {
				if err == nil {
					m.answered(id, body)
				}
			})
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.body = nil
}

// newSuspects lists the regions whose link seems to work here, but has just failed at another node. This node
// may get that node's leaders, and an idle link does not show that it drops large packets.
func (m *Monitor) newSuspects(now time.Time) (suspects []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, l := range m.regions {
		failing := 0
		for _, p := range m.peers {
			if p.report != nil && p.report.Regions[name]&Unconfirmed != 0 {
				failing++
			}
		}
		if failing > l.failingElsewhere && l.state(now)&Unconfirmed == 0 {
			suspects = append(suspects, name)
		}
		l.failingElsewhere = failing
	}
	return suspects
}

// round evaluates the last probes, publishes a View, and returns the body of the next probes.
func (m *Monitor) round(now time.Time, others []cluster.NodeID, regions map[string]bool) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.peers, func(id cluster.NodeID, _ *peer) bool { return !slices.Contains(others, id) })
	maps.DeleteFunc(m.regions, func(name string, _ *link) bool { _, linked := regions[name]; return !linked })
	own := &report{Nodes: map[cluster.NodeID]State{}, Regions: map[string]State{}}
	v := newView(m.opts.ID, len(others)+1)
	for _, id := range others {
		p := m.peers[id]
		if p == nil {
			p = &peer{link: newLink(nodeFailures, minConfirm, now)}
			m.peers[id] = p
		} else if !p.answered {
			p.fail(now)
		}
		p.answered = false
		if s := p.state(now); s != 0 {
			own.Nodes[id] = s
		}
		if own.Nodes[id]&Broken != 0 {
			v.broken = append(v.broken, BrokenLink{From: m.opts.ID, To: id, Since: p.since})
		}
		if p.report != nil && now.Sub(p.reported) < probeTimeout {
			v.add(id, p.report)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(regions)) {
		l := m.regions[name]
		if l == nil {
			l = newLink(regionFailures, confirmAfter, now)
			m.regions[name] = l
		}
		if regions[name] {
			l.succeed()
		} else {
			l.fail(now)
		}
		if own.Regions[name] = l.state(now); own.Regions[name]&Broken != 0 {
			v.broken = append(v.broken, BrokenLink{From: m.opts.ID, Region: name, Since: l.since})
		}
	}
	v.add(m.opts.ID, own)
	m.view.Store(v)
	m.body, _ = json.Marshal(own) // maps of strings and numbers always encode
	if m.opts.Pad || v.hasPartialFault() {
		m.body = append(m.body, bytes.Repeat([]byte{' '}, max(paddedBytes-len(m.body), 0))...)
	}
	return m.body
}

// answered records the answer to a probe.
func (m *Monitor) answered(id cluster.NodeID, body []byte) {
	hello, _ := m.opts.Transport.LastHandshake(id)
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[id]
	if p == nil {
		return
	}
	if p.instance != hello.Instance {
		p.instance, p.hold = hello.Instance, 0 // a restart says nothing about the network
	}
	p.answered = true
	p.succeed()
	p.receive(body)
}

// Serve answers a probe.
func (m *Monitor) Serve(from cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	m.mu.Lock()
	if p := m.peers[from]; p != nil {
		p.receive(body)
	}
	own := m.body
	m.mu.Unlock()
	reply(own, nil)
}

func (p *peer) receive(body []byte) {
	p.reported = time.Now()
	if bytes.Equal(body, p.body) {
		return
	}
	p.body, p.report = bytes.Clone(body), new(report)
	if json.Unmarshal(body, p.report) != nil {
		p.report = nil
	}
}
