package group

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Raft checks for a silent leader at random intervals, and so notices one after one to three
// heartbeat timeouts. A follower refuses pre-votes until it has noticed. If the last one to notice
// has the shorter log, or both notice within a round trip, the election fails and is repeated one
// to two timeouts later. A shorter timeout is no remedy on links between continents.
//
// Followers of a cross-region group therefore schedule that check themselves. All but the best
// candidate run it after exactly one timeout, which frees their votes. The best candidate runs it
// a little later, and wins. Only timing changes: Raft still decides whether the leader is overdue,
// and still holds a pre-vote, so a follower that is cut off cannot depose a healthy leader.

// watchLeader schedules Raft's checks for a silent leader until the group stops.
func (g *Group) watchLeader() {
	timeout := g.opts.Tuning.HeartbeatTimeoutOf(g.opts.ID)
	suspectAfter, stagger := timeout*2/3, timeout/6
	for wait := suspectAfter; loop.Sleep(g.ctx, wait); {
		contact := g.raft.LastContact()
		if wait = suspectAfter - time.Since(contact); wait > 0 {
			continue
		}
		wait = suspectAfter
		// If this process was paused, heartbeats may be waiting to be read: leave that to Raft.
		if _, known := g.Leader(); !known || g.raft.State() != raft.Follower || time.Since(contact) >= timeout {
			continue
		}
		g.checkLeader() // restarts Raft's timer, which could otherwise fire out of order
		due := contact.Add(timeout)
		if g.bestCandidate(due) {
			due = due.Add(stagger)
		}
		if loop.Sleep(g.ctx, time.Until(due)) && g.raft.LastContact().Equal(contact) {
			g.checkLeader()
		}
		wait = 0
	}
}

// bestCandidate reports whether this peer has the longest log among the followers that answer
// before the deadline. The order of the configuration breaks ties.
func (g *Group) bestCandidate(deadline time.Time) bool {
	members, err := g.Members()
	if err != nil || g.opts.Progress == nil {
		return false
	}
	ctx, cancel := context.WithDeadline(g.ctx, deadline)
	defer cancel()
	leader, _ := g.Leader()
	own, winsTie := g.raft.LastIndex(), false
	for _, m := range members {
		if m.Peer == g.opts.Peer {
			winsTie = true
		} else if m.Voter && m.Peer != leader {
			if last, err := g.opts.Progress(ctx, m.Peer); err == nil && (last > own || last == own && !winsTie) {
				return false
			}
		}
	}
	return true
}

// checkLeader makes a follower check now whether its leader is overdue. Raft does so whenever its
// heartbeat timeout gets shorter.
func (g *Group) checkLeader() {
	g.reloading.Lock()
	defer g.reloading.Unlock()
	current := g.raft.ReloadableConfig()
	longer := current
	longer.HeartbeatTimeout++
	longer.ElectionTimeout++
	for _, c := range [...]raft.ReloadableConfig{longer, current} {
		if err := g.raft.ReloadConfig(c); err != nil {
			g.opts.Logger.Warn("failed to reload the Raft configuration", "error", err)
		}
	}
}
