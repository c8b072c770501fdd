package host

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// hibernator replaces the heartbeats of the idle groups that this node leads by one message to each
// other node. The same message offers hibernation and sustains it, so a lost, late or repeated one
// is corrected by the next.
//
//	IdleHeartbeat  request   (group term index) …
//	               response  one byte per group: 1 if the follower is current, else 0
//
// A leader is paused once all its followers are current. It is woken when one reports that it is
// not, or when no quorum has responded for a lease.
type hibernator struct {
	host       *Host
	tuning     group.Tuning
	stop, done chan struct{}

	mu struct {
		sync.Mutex
		idle    map[*group.Group]*idleGroup
		wakeups uint64
	}
}

// idleGroup is an idle group that this node leads. The hibernator's mutex guards it.
type idleGroup struct {
	group     *group.Group
	end       group.End
	followers []cluster.PeerID
	// confirmed holds when each follower last reported that it is current.
	confirmed []time.Time
	paused    bool
}

// Hibernation describes the groups that a node leads.
type Hibernation struct {
	// Groups is how many are hibernating.
	Groups int
	// Wakeups counts how often one has stopped hibernating.
	Wakeups uint64
}

// Hibernation returns the state as of the last heartbeat interval.
func (h *Host) Hibernation() Hibernation {
	hb := h.hibernator
	hb.mu.Lock()
	defer hb.mu.Unlock()
	stats := Hibernation{Wakeups: hb.mu.wakeups}
	for _, idle := range hb.mu.idle {
		if idle.paused {
			stats.Groups++
		}
	}
	return stats
}

func newHibernator(h *Host) *hibernator {
	hb := &hibernator{host: h, tuning: h.opts.Tuning.WithDefaults(), stop: make(chan struct{}), done: make(chan struct{})}
	hb.mu.idle = make(map[*group.Group]*idleGroup)
	go hb.run()
	return hb
}

func (hb *hibernator) close() {
	close(hb.stop)
	<-hb.done
}

func (hb *hibernator) run() {
	defer close(hb.done)
	if hb.tuning.HibernateAfter < 0 {
		return
	}
	rest := max(hb.tuning.HeartbeatInterval, beatlessFor)
	timer := time.NewTimer(rest)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-hb.stop:
			return
		}
		timer.Reset(rest)
		for node, groups := range hb.update() {
			timer.Reset(hb.tuning.HeartbeatInterval)
			hb.send(node, groups)
		}
	}
}

// update pauses and wakes leaders, and returns the idle groups by the nodes of their followers.
func (hb *hibernator) update() map[cluster.NodeID][]*idleGroup {
	groups := hb.host.Groups()
	hb.mu.Lock()
	defer hb.mu.Unlock()
	byNode := make(map[cluster.NodeID][]*idleGroup)
	for g, idle := range hb.mu.idle {
		if !hb.advance(idle) {
			delete(hb.mu.idle, g)
			if idle.paused {
				hb.mu.wakeups++
			}
		}
	}
	for _, g := range groups {
		if !g.IsLeader() {
			continue
		}
		idle := hb.mu.idle[g]
		if idle == nil {
			if idle = hb.candidate(g); idle == nil {
				continue
			}
			hb.mu.idle[g] = idle
		}
		for _, peer := range idle.followers {
			byNode[peer.Node] = append(byNode[peer.Node], idle)
		}
	}
	return byNode
}

// candidate returns a record for a group that may hibernate if its followers agree, or else nil.
func (hb *hibernator) candidate(g *group.Group) *idleGroup {
	end, ok := g.Idle()
	if !ok || g.ID() == cluster.CatalogGroup || !hb.host.guards.mayHibernate(g) || g.Machine().Locked() {
		return nil
	}
	members, err := g.Members()
	if err != nil || slices.ContainsFunc(members, func(m group.Member) bool { return !m.Voter }) {
		return nil
	}
	idle := &idleGroup{group: g, end: end}
	for _, m := range members {
		if m.Peer != g.Peer() {
			idle.followers = append(idle.followers, m.Peer)
		}
	}
	idle.confirmed = make([]time.Time, len(idle.followers))
	return idle
}

// mayHibernate reports whether a peer has passed its rollback check and agrees with its group.
func (ps *guardSet) mayHibernate(g *group.Group) bool {
	guard := ps.of(g.ID())
	return guard != nil && guard.state.Load().verified && guard.stage.Load() == notDiverged && !g.Withheld()
}

// advance pauses or wakes a leader as its followers' responses require. It reports false if the
// record is obsolete, and the leader is then awake.
func (hb *hibernator) advance(idle *idleGroup) bool {
	g := idle.group
	if end, ok := g.Idle(); !ok || end != idle.end || idle.paused && !g.Hibernating() {
		g.Wake()
		return false
	}
	current := 0
	for _, at := range idle.confirmed {
		if time.Since(at) <= hb.tuning.LeaderLease {
			current++
		}
	}
	switch voters := len(idle.followers) + 1; {
	case idle.paused && current+1 <= voters/2:
		g.WakeWithoutQuorum()
		return false
	case !idle.paused && current+1 == voters:
		idle.paused = g.Hibernate(idle.end, idle.followers)
	}
	return true
}

func (hb *hibernator) send(to cluster.NodeID, groups []*idleGroup) {
	body := make([]byte, 0, 8*len(groups))
	for _, idle := range groups {
		body = appendGroup(body, idle.group.ID())
		body = binary.AppendUvarint(body, idle.end.Term)
		body = binary.AppendUvarint(body, idle.end.Index)
	}
	timeout := hb.tuning.HeartbeatTimeout / 2
	hb.host.opts.Transport.Call(to, transport.Control, transport.IdleHeartbeat, 0, body, timeout, func(response []byte, err error) {
		if err == nil && len(response) == len(groups) {
			hb.record(to, groups, response)
		}
	})
}

// record takes a node's response.
func (hb *hibernator) record(from cluster.NodeID, groups []*idleGroup, response []byte) {
	now := time.Now()
	hb.mu.Lock()
	defer hb.mu.Unlock()
	for i, idle := range groups {
		at := slices.IndexFunc(idle.followers, func(p cluster.PeerID) bool { return p.Node == from })
		if response[i] == 1 {
			idle.confirmed[at] = now
			continue
		}
		idle.confirmed[at] = time.Time{}
		if idle.paused {
			idle.group.Wake()
		}
	}
}

// serveIdleHeartbeat answers IdleHeartbeat.
func (h *Host) serveIdleHeartbeat(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	response := make([]byte, 0, len(body)/3)
	for len(r.Rest) > 0 {
		id, end := cluster.GroupID(r.Uvarint()), group.End{Term: r.Uvarint(), Index: r.Uvarint()}
		if err := r.Err(message); err != nil {
			reply(nil, err)
			return
		}
		var current byte
		if g, ok := h.Group(id); ok && h.guards.mayHibernate(g) && g.ConfirmIdle(end) {
			current = 1
		}
		response = append(response, current)
	}
	reply(response, nil)
}
