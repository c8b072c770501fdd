// Package traffic decides whether a load balancer should send requests to this node. A node gets them
// unless another node of its region would serve them better. Whether the next node may restart is
// another question, which Node.Ready answers. See docs/design/health-checks.md.
package traffic

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/readiness"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/service"
)

const (
	roundInterval = time.Second
	callTimeout   = 5 * time.Second
	// reportRounds is for how many rounds another node's report counts.
	reportRounds = 3
	// wholeCluster is the count for a multi-region cluster of which a node reaches no leader. The
	// node may not know how many there are.
	wholeCluster = 1 << 20
)

// Monitor compares this node with the others of its region.
type Monitor struct {
	env             *service.Env
	node            *node.Node
	api             API
	started         time.Time
	credentials     Credentials
	credentialsPath string
	// placed is when the file that the node started with was put in place.
	placed  time.Time
	drained atomic.Bool

	mu      sync.Mutex
	state   state
	file    credentialsFile
	reports map[cluster.NodeID]*received
	// shared has, for each node, the last file that both it and this one had.
	shared map[cluster.NodeID]fileVersion
}

// fileVersion tells apart two periods in which a node had the same file.
type fileVersion struct {
	digest  string
	changed int64
}

func (f *credentialsFile) version() fileVersion { return fileVersion{f.Digest, f.Changed.UnixNano()} }

type received struct {
	report
	age int
	// requestDigest is the digest of this node's credentials file in the request.
	requestDigest string
}

// Feature exports a Monitor. path is the file from which credentials were loaded.
func Feature(credentials Credentials, path string, api API) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		m := &Monitor{
			env: env, node: env.Node(), api: api, started: time.Now(), credentials: credentials, credentialsPath: path, placed: placedAt(path),
			reports: map[cluster.NodeID]*received{}, shared: map[cluster.NodeID]fileVersion{},
		}
		m.file.note(credentials.Digest(), time.Now(), m.fileWritten)
		method.Handle(m.node.Transport(), m.serve)
		return service.Service{Prepare: m.prepare, Run: m.run, Exports: []any{m}}, nil
	}
}

// prepare makes a node learn which keys were removed from the other nodes' files while it was down.
func (m *Monitor) prepare(ctx context.Context) {
	if m.credentials.Digest() == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, roundInterval)
	defer cancel()
	ids := m.node.Catalog().State().NodeIDs()
	loop.Map(ids, func(id cluster.NodeID) struct{} {
		if id != m.node.ID() {
			select {
			case <-m.requestReport(id):
			case <-ctx.Done(): // each round asks again
			}
		}
		return struct{}{}
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.reports {
		m.state.others = append(m.state.others, r.report)
	}
	m.compareFiles(len(ids))
}

func (m *Monitor) fileWritten() time.Time {
	info, err := os.Stat(m.credentialsPath)
	if err != nil {
		return time.Now() // it is being replaced
	}
	return info.ModTime()
}

// compareFiles withdraws the keys that only a stale credentials file has. It uses each node's last report, however
// old, so that a key stays refused while those nodes are down. The caller holds mu.
func (m *Monitor) compareFiles(nodes int) {
	m.file.note(m.credentials.Digest(), time.Now(), m.fileWritten)
	var others []report
	for id, r := range m.reports {
		if r.requestDigest == m.file.Digest { // only then does it have the keys
			m.file.noteUndo(&r.File, m.placed)
			r.leftOwnFile = m.shared[id] == m.file.version()
			others = append(others, r.report)
		}
	}
	newer, wasStale := newerFiles(m.file, others, nodes), len(m.state.newerFileAt) > 0
	if len(newer) == 0 && !wasStale {
		return
	}
	m.state.newerFileAt = nil
	for _, r := range newer {
		m.state.newerFileAt = append(m.state.newerFileAt, r.node)
	}
	_, keys := m.credentials.FileKeys()
	removed := removedKeys(keys, newer)
	m.credentials.Withdraw(m.file.Digest, removed)
	if !wasStale {
		m.env.Logger.Warn("the credentials file is older than that of other nodes; failing the load balancer's health check, and refusing the keys, users and roles that they lack or have changed",
			"file", m.credentialsPath, "entries", len(removed))
	} else if len(newer) == 0 {
		m.env.Logger.Info("the credentials file is no longer older than that of other nodes", "file", m.credentialsPath)
	}
}

// Check returns why the node should get no traffic, or nil. strong includes strong tables in the comparison.
func (m *Monitor) Check(strong bool) error {
	notReady := m.node.Ready()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.noteReadiness(notReady)
	return m.state.check(strong)
}

// CheckPod returns why a Kubernetes pod that passes Check is not ready, given the result of the restart check.
func (m *Monitor) CheckPod(restart error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.checkPod(restart)
}

// Drained reports whether an operator is draining or removing the node, and a faultless one can take its clients.
// Check ignores that, because Kubernetes waits for every pod to be ready.
func (m *Monitor) Drained() bool { return m.drained.Load() }

// Retire fails the check for good, so that no other node leaves its traffic to this one.
func (m *Monitor) Retire() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.retired = true
}

func (m *Monitor) run(ctx context.Context) {
	for failing := false; ctx.Err() == nil; loop.Sleep(ctx, roundInterval) {
		err := m.round()
		if err != nil && !failing {
			m.env.Logger.Warn("failing the load balancer's health check", "reason", err)
		} else if err == nil && failing {
			m.env.Logger.Info("the node serves as well as the others again")
		}
		failing = err != nil
	}
}

// round evaluates the responses so far and sends new requests. It returns the lasting fault that fails the check, if any.
func (m *Monitor) round() error {
	s := m.node.Catalog().State()
	o := m.observe(s)
	for _, id := range s.NodeIDs() {
		if id == m.node.ID() {
			continue
		}
		if r, ok := m.useReport(id); ok {
			o.others = append(o.others, r)
		} else if s.Leaving(id) == nil {
			o.absent = append(o.absent, id)
		}
		m.requestReport(id)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.reports {
		if _, member := s.Nodes[id]; !member {
			delete(m.reports, id)
			delete(m.shared, id)
		}
	}
	m.compareFiles(len(s.Nodes))
	m.state.advance(o)
	_, replaced := o.find(func(r report) bool {
		return s.Leaving(r.node) == nil && r.Unconfirmed == counts{} && r.StoreRead
	})
	m.drained.Store(replaced && s.Leaving(o.self) != nil)
	return cmp.Or(m.state.isolated.err(), m.state.worse.err(), m.state.unread.err())
}

func (m *Monitor) observe(s *catalog.State) observation {
	reach := m.node.LeaderProbe.Probe()
	o := observation{
		self: m.node.ID(), uptime: time.Since(m.started), notReady: m.node.Ready(), broken: cmp.Or(m.node.Damage(), m.node.CheckSplitBrain()),
		catalogLost: reach.CatalogLost, lost: counts{Regional: reach.Lost}, unconfirmed: counts{Regional: reach.Unconfirmed},
		storeUnread: m.credentials.CheckStored() != nil,
	}
	for _, l := range m.node.Reach.View().BrokenLinks() {
		if l.To != "" && l.Partial {
			o.brokenLink = fmt.Errorf("the node cannot reach node %s, which is running", l.To)
		}
	}
	for _, c := range m.env.Clusters()[1:] {
		if !servesTablesOf(s, m.env.Region, c.Name()) {
			continue
		}
		var strong readiness.LeaderReach
		if n := c.Node(); n != nil {
			strong = n.LeaderProbe.Probe()
		}
		o.lost.Strong += weigh(strong.Lost, strong.Groups)
		o.unconfirmed.Strong += weigh(strong.Unconfirmed, strong.Groups)
	}
	return o
}

func weigh(missing, all int) int {
	if missing == all {
		return wholeCluster
	}
	return missing
}

// servesTablesOf reports whether a region's clients can use a table of a multi-region cluster.
func servesTablesOf(s *catalog.State, region, name string) bool {
	for _, t := range s.Tables {
		if !t.Local() && t.Strong.Cluster == name && t.Strong.Serves(region) {
			return true
		}
	}
	return false
}

// useReport returns a node's last report unless it is too old, and ages it by a round.
func (m *Monitor) useReport(id cluster.NodeID) (report, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.reports[id]
	if r == nil || r.age >= reportRounds {
		return report{}, false
	}
	r.age++
	return r.report, true
}

// method sends the digest of the sender's credentials file.
var method = rpc.Method[[]byte, report]{Number: transport.TrafficReport, Lane: transport.Control, Group: cluster.CatalogGroup, Timeout: callTimeout}

// requestReport requests a node's report. The result is closed once the call has ended.
func (m *Monitor) requestReport(id cluster.NodeID) <-chan struct{} {
	done, digest := make(chan struct{}), m.credentials.Digest()
	method.Send(m.node.Transport(), id, []byte(digest), func(r report, err error) {
		defer close(done)
		if err != nil {
			return
		}
		r.node = id
		m.mu.Lock()
		defer m.mu.Unlock()
		m.reports[id] = &received{report: r, requestDigest: digest}
	})
	return done
}

// serve handles method.
func (m *Monitor) serve(from cluster.NodeID, _ cluster.GroupID, body []byte, reply rpc.Reply[report]) {
	own := m.api.endpoint()
	m.mu.Lock()
	digest, keys := m.credentials.Digest(), []string(nil)
	if len(body) > 0 && string(body) != digest {
		digest, keys = m.credentials.FileKeys()
	}
	m.file.note(digest, time.Now(), m.fileWritten)
	r := m.state.report()
	r.File = m.file
	if r.Available && m.state.check(true) == nil {
		r.Endpoint = own
	}
	if current := m.file.version(); string(body) == digest {
		m.shared[from] = current
	} else {
		r.File.Left = m.shared[from] == current
	}
	m.mu.Unlock()
	r.File.Keys = keys
	reply(r, nil)
}
