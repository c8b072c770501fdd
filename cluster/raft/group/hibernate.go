package group

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
)

// An idle group hibernates without changing its leader or term. The leader's Raft instance is
// paused, and the followers' election timers are suspended for as long as the host confirms that
// the leader is there. Only timing changes, so a mistake here can cost an election but no data.

// Pauser pauses a leader's Raft instance: in production the group's transport.GroupTransport.
type Pauser interface {
	Pause(followers []cluster.PeerID) bool
	Paused() bool
	Resume(renewLease bool)
}

// suspendedTimeout is the heartbeat timeout of a hibernating follower. Raft may double it.
const suspendedTimeout = 10 * 365 * 24 * time.Hour

// inheritIdleFor is how long after a follower has hibernated it still considers the group idle,
// if it becomes the leader.
const inheritIdleFor = 10 * time.Second

type hibernation struct {
	sync.Mutex
	// written is when the leader last proposed commands.
	written time.Time
	// holds counts the calls into Raft that need its main loop.
	holds int
	// confirmed is when a follower last heard that its leader is idle.
	confirmed time.Time
	// expiry ends a follower's hibernation. It is nil while the follower is awake.
	expiry *time.Timer
	// delay caches failoverDelay for the log that ends at at.
	delay time.Duration
	at    End
}

// stayAwake resumes a hibernating leader and keeps it awake until allowSleep is called.
func (g *Group) stayAwake() {
	h := &g.hibernation
	h.Lock()
	h.holds++
	h.Unlock()
	g.Wake()
}

func (g *Group) allowSleep() {
	h := &g.hibernation
	h.Lock()
	defer h.Unlock()
	h.holds--
}

// noteProposal restarts the idle time for a batch that is proposed at the given time of the region.
//
// The empty batch that opens a term is no write. After an election or a restart, an idle group thus
// goes back to sleep at once, when its node can least afford the heartbeats.
func (g *Group) noteProposal(commands int, at time.Time) {
	h := &g.hibernation
	h.Lock()
	defer h.Unlock()
	now := time.Now()
	if commands > 0 {
		h.written = now
		return
	}
	if now.Sub(h.confirmed) <= inheritIdleFor {
		return
	}
	h.written = now
	if last := g.opts.Machine.Meta().WallMillis; last > 0 {
		h.written = now.Add(-max(0, at.Sub(time.UnixMilli(last))))
	}
}

// Idle reports whether this peer leads, has applied its whole log, and has proposed no command for
// Tuning.HibernateAfter. It also returns the end of the log.
func (g *Group) Idle() (End, bool) {
	g.hibernation.Lock()
	defer g.hibernation.Unlock()
	return g.idleLocked()
}

func (g *Group) idleLocked() (End, bool) {
	h, after := &g.hibernation, g.opts.Tuning.HibernateAfter
	term, leads := g.Leading()
	if !leads || g.opts.Pauser == nil || h.holds > 0 || after < 0 || time.Since(h.written) < after {
		return End{}, false
	}
	last := g.raft.LastIndex()
	return End{Term: term, Index: last}, g.raft.CommitIndex() == last && g.raft.AppliedIndex() == last
}

// Hibernate pauses the leader if it is still idle at the given end of its log, and reports whether
// it did. The caller must keep calling ConfirmIdle on the followers.
func (g *Group) Hibernate(at End, followers []cluster.PeerID) bool {
	h := &g.hibernation
	h.Lock()
	defer h.Unlock()
	end, idle := g.idleLocked()
	return idle && end == at && g.opts.Pauser.Pause(followers)
}

// Hibernating reports whether this peer is a paused leader.
func (g *Group) Hibernating() bool {
	return g.opts.Pauser != nil && g.opts.Pauser.Paused()
}

// Wake resumes a hibernating leader. It does not block.
func (g *Group) Wake() { g.resume(true) }

// WakeWithoutQuorum resumes a hibernating leader whose lease has expired, so that it steps down.
func (g *Group) WakeWithoutQuorum() { g.resume(false) }

func (g *Group) resume(renewLease bool) {
	if p := g.opts.Pauser; p != nil {
		p.Resume(renewLease)
	}
}

// ConfirmIdle stands in for a heartbeat from an idle leader. It reports false, and does nothing,
// unless this peer follows the leader of that term and has committed the same log.
func (g *Group) ConfirmIdle(at End) bool {
	_, leader := g.raft.LeaderWithID()
	if leader == "" || !g.Follows() || g.Term() != at.Term || g.LastIndex() != at.Index || g.CommitIndex() != at.Index {
		return false
	}
	h := &g.hibernation
	h.Lock()
	defer h.Unlock()
	h.confirmed, h.written = time.Now(), time.Time{}
	if at != h.at {
		h.at, h.delay = at, g.failoverDelay(leader)
	}
	if h.expiry == nil {
		h.expiry = time.AfterFunc(h.delay, g.expireHibernation)
	} else {
		h.expiry.Reset(h.delay)
	}
	g.suspendTimeout() // also on later calls: a recently deposed leader resets its timeout once
	return true
}

// failoverDelay is how long a follower hibernates without a confirmation. All followers miss the
// same one, and would split the vote. As in watchLeader, one of them therefore waits a little
// longer, until the others have given up on the leader, and wins.
func (g *Group) failoverDelay(leader raft.ServerID) time.Duration {
	timeout := g.opts.Tuning.HeartbeatTimeoutOf(g.opts.ID)
	servers := g.raft.GetConfiguration().Configuration().Servers
	first := slices.IndexFunc(servers, func(s raft.Server) bool { return s.ID != leader })
	if first >= 0 && servers[first].ID == raft.ServerID(g.opts.Peer.String()) {
		return timeout + timeout/6
	}
	return timeout
}

// expireHibernation restores a follower's timeout. Raft then checks at once whether it has heard from
// a leader, and campaigns if not.
func (g *Group) expireHibernation() {
	h := &g.hibernation
	h.Lock()
	defer h.Unlock()
	if h.expiry == nil || time.Since(h.confirmed) < g.opts.Tuning.HeartbeatTimeoutOf(g.opts.ID) {
		return // stopped, or confirmed while the timer fired
	}
	h.expiry = nil
	g.restoreTimeout()
}

// DeferElections stops a peer from campaigning on its own, or allows it again. Campaign still works.
func (g *Group) DeferElections(deferred bool) {
	h := &g.hibernation
	h.Lock()
	defer h.Unlock()
	if deferred {
		g.suspendTimeout()
	} else if h.expiry == nil {
		g.restoreTimeout()
	}
}

func (g *Group) suspendTimeout() {
	g.reload(func(c *raft.ReloadableConfig) {
		if c.HeartbeatTimeout == g.opts.Tuning.HeartbeatTimeoutOf(g.opts.ID) && g.raft.State() != raft.Leader {
			c.HeartbeatTimeout, c.ElectionTimeout = suspendedTimeout, suspendedTimeout
		}
	})
}

func (g *Group) restoreTimeout() {
	timeout := g.opts.Tuning.HeartbeatTimeoutOf(g.opts.ID)
	g.reload(func(c *raft.ReloadableConfig) {
		if c.HeartbeatTimeout >= suspendedTimeout {
			c.HeartbeatTimeout, c.ElectionTimeout = timeout, timeout
		}
	})
}

// confirmedWithin reports whether an idle leader has recently confirmed this follower.
func (h *hibernation) confirmedWithin(d time.Duration) bool {
	h.Lock()
	defer h.Unlock()
	return time.Since(h.confirmed) <= d
}

// stopHibernation releases a paused leader and a follower's timer when the group stops.
func (g *Group) stopHibernation() {
	g.resume(false)
	h := &g.hibernation
	h.Lock()
	defer h.Unlock()
	if h.expiry != nil {
		h.expiry.Stop()
		h.expiry = nil
	}
}
