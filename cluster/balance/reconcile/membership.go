package reconcile

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// maxLag is how many entries a new peer may lag when it is promoted to voter.
const maxLag = 100

// changeMembers takes one step towards the assigned peers of a group that this node leads: add a
// non-voter, promote it once it has caught up, then remove the old peer. settled caches the groups
// that need nothing, since there may be thousands.
func (rec *Reconciler) changeMembers(ctx context.Context, s *catalog.State, g *group.Group, settled map[cluster.GroupID]membership) {
	p, ok := s.Groups[g.ID()]
	if !ok || !g.IsLeader() {
		return
	}
	if rec.opts.Repairer.Orphaned(g) {
		return // a rolled-back catalog has given the id to another group, and p describes that one
	}
	seen := membership{wanted: p, config: g.Machine().Meta().ConfigIndex}
	if settled[g.ID()] == seen {
		return
	}
	current, err := g.Configuration()
	switch {
	case err != nil:
	case current.Index == seen.config && current.Consists(p.Peers):
		settled[g.ID()] = seen
	default:
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		err = rec.step(ctx, s, g, current)
		rec.reportMove(g, p, current)
	}
	if err != nil && ctx.Err() == nil {
		rec.opts.Logger.Info("failed to change group membership; will retry", "group", g.ID(), "error", err)
	}
}

// reportMove emits an event if a step has added a peer or completed a move.
func (rec *Reconciler) reportMove(g *group.Group, p *catalog.Partition, before group.Configuration) {
	now, err := g.Configuration()
	if err != nil || now.Index == before.Index {
		return
	}
	e := cluster.Event{Kind: cluster.MoveEvent, Group: g.ID()}
	for _, m := range now.Members {
		if !slices.ContainsFunc(before.Members, func(old group.Member) bool { return old.Peer == m.Peer }) {
			rec.opts.Events.Emit(e, "Partition %v is being copied to node %s.", g.ID(), m.Peer.Node)
		}
	}
	if now.Consists(p.Peers) {
		var nodes []string
		for _, peer := range p.Peers {
			nodes = append(nodes, string(peer.Node))
		}
		rec.opts.Events.Emit(e, "Partition %v has moved, and is now on %s.", g.ID(), strings.Join(nodes, ", "))
	}
}

// membership pairs a catalog record with a Raft configuration index. An unchanged record keeps its
// pointer across revisions.
type membership struct {
	wanted *catalog.Partition
	config uint64
}

// step makes the next change that leads from a configuration to the assigned peers.
func (rec *Reconciler) step(ctx context.Context, s *catalog.State, g *group.Group, current group.Configuration) error {
	voters := countVoters(current.Members)
	if voters > placement.Replication {
		// A second extra voter could give one zone a quorum, and the first must not wait for it.
		return rec.removeMember(ctx, s, g, current)
	}
	for _, peer := range s.Groups[g.ID()].Peers {
		at := slices.IndexFunc(current.Members, func(m group.Member) bool { return m.Peer == peer })
		switch {
		case at < 0:
			return addPeer(ctx, s, g, current, peer)
		case current.Members[at].Voter:
			continue
		}
		remote, err := rec.opts.Host.Status(ctx, g.ID(), peer)
		if err != nil {
			return err
		}
		if remote.Applied == 0 || remote.Applied+maxLag < g.Machine().Meta().AppliedIndex {
			return nil // it waits for its snapshot, or lags
		}
		if voters < placement.Replication {
			return g.AddVoter(ctx, peer, current.Index)
		}
		return rec.replaceVoter(ctx, s, g, current, peer)
	}
	return rec.removeMember(ctx, s, g, current)
}

// addPeer adds a nonvoter, and names the voter that promote will choose if the assignment stays the same.
func addPeer(ctx context.Context, s *catalog.State, g *group.Group, current group.Configuration, peer cluster.PeerID) error {
	outgoing, ok := replacedBy(peer, current, s.Groups[g.ID()].Peers, s.Nodes)
	if !ok {
		return g.AddNonvoter(ctx, peer, current.Index)
	}
	return g.PrepareReplacement(ctx, group.Replacement{Outgoing: outgoing, Incoming: peer}, current.Index)
}

// replaceVoter promotes a peer and removes an old one without a pause. In between the group has four
// voters in a joint configuration, which survives the loss of both peers.
func (rec *Reconciler) replaceVoter(ctx context.Context, s *catalog.State, g *group.Group, current group.Configuration, peer cluster.PeerID) error {
	p := s.Groups[g.ID()]
	// A leader does not remove itself, so it steps down first. If it cannot, the move still goes on.
	if !slices.Contains(p.Peers, g.Peer()) {
		next, ok := rec.successor(s, p, current)
		if ok && !rec.opts.Leaders.WorseConnected(s, p, next.Node) && rec.answers(ctx, g.ID(), next) && g.TransferLeadership(ctx, next) == nil {
			return nil
		}
	}
	if err := rec.promote(ctx, s, g, current, peer); err != nil {
		return err
	}
	promoted, err := g.Configuration()
	if err != nil || countVoters(promoted.Members) <= placement.Replication {
		return err
	}
	if err := rec.removeMember(ctx, s, g, promoted); err != nil {
		return err
	}
	// This leader may have taken over from the old peer, in another region than the clients'.
	if _, followed := rec.opts.Leaders.Demand(g.ID()); peer.Node == p.Home() && !followed && !s.AvoidsLeading(peer.Node, p) && !rec.opts.Leaders.WorseConnected(s, p, peer.Node) {
		_ = g.TransferLeadership(ctx, peer) // the leader balancer tries again
	}
	return nil
}

// promote gives a peer its vote, in place of an unwanted voter if there is one.
func (rec *Reconciler) promote(ctx context.Context, s *catalog.State, g *group.Group, current group.Configuration, peer cluster.PeerID) error {
	outgoing, ok := replacedBy(peer, current, s.Groups[g.ID()].Peers, s.Nodes)
	if !ok {
		return g.AddVoter(ctx, peer, current.Index)
	}
	return g.BeginReplacement(ctx, group.Replacement{Outgoing: outgoing, Incoming: peer}, current.Index)
}

// replacedBy returns the unwanted voter that a new peer replaces. One in the same zone is preferred,
// because the two would be lost together.
func replacedBy(peer cluster.PeerID, current group.Configuration, want []cluster.PeerID, nodes map[cluster.NodeID]*catalog.Node) (cluster.PeerID, bool) {
	unwanted := slices.DeleteFunc(current.Quorum().Voters, func(p cluster.PeerID) bool { return slices.Contains(want, p) })
	if len(unwanted) == 0 {
		return cluster.PeerID{}, false
	}
	at := slices.IndexFunc(unwanted, func(p cluster.PeerID) bool {
		from, to := nodes[p.Node], nodes[peer.Node]
		return from != nil && to != nil && from.Zone == to.Zone
	})
	return unwanted[max(at, 0)], true
}

// successor returns the first assigned peer that is up, has a vote and is not known to have a slow
// disk. If possible, it is as well connected as this node, and not in a witness or evacuated region.
func (rec *Reconciler) successor(s *catalog.State, p *catalog.Partition, current group.Configuration) (next cluster.PeerID, ok bool) {
	up, connected := rec.opts.Discovery.Up(), false
	for _, peer := range p.Peers {
		if !up[peer.Node] || rec.opts.Host.SlowNode(peer.Node) || !slices.Contains(current.Members, group.Member{Peer: peer, Voter: true}) {
			continue
		}
		if rec.opts.Leaders.WorseConnected(s, p, peer.Node) {
			// The choice varies, because some of these peers may be unable to win an election.
			if !ok || !connected && rand.IntN(2) == 0 {
				next, ok = peer, true
			}
		} else if next, ok, connected = peer, true, true; !s.AvoidsLeading(peer.Node, p) {
			break
		}
	}
	return next, ok
}

func countVoters(members []group.Member) (count int) {
	for _, m := range members {
		if m.Voter {
			count++
		}
	}
	return count
}

// removeMember removes one member that is not wanted. Those that do not answer go first, because
// the quorum may depend on the others.
func (rec *Reconciler) removeMember(ctx context.Context, s *catalog.State, g *group.Group, current group.Configuration) error {
	p := s.Groups[g.ID()]
	extra := removable(current.Members, p.Peers, rec.opts.Topology.Constraint(s))
	if at := slices.IndexFunc(extra, func(m group.Member) bool { return current.Replacement.Involves(m.Peer) }); at > 0 {
		extra[0], extra[at] = extra[at], extra[0] // its removal completes the replacement
	}
	for _, m := range extra {
		if len(extra) > 1 && m.Peer != g.Peer() && !rec.answers(ctx, g.ID(), m.Peer) {
			return rec.removePeer(ctx, g, current, m)
		}
	}
	for _, m := range extra {
		switch {
		case m.Peer == g.Peer(): // another one removes this peer, so that the group is led meanwhile
			next, ok := rec.successor(s, p, current)
			if !ok {
				return nil
			}
			return g.TransferLeadership(ctx, next)
		default:
			return rec.removePeer(ctx, g, current, m)
		}
	}
	return nil
}

// removePeer removes a member. A staying voter of a joint configuration can be removed only after the
// group has changed to four ordinary voters, which needs a third one to commit.
func (rec *Reconciler) removePeer(ctx context.Context, g *group.Group, current group.Configuration, m group.Member) error {
	if r := current.Replacement; r.Active() && m.Voter && !r.Involves(m.Peer) {
		if !rec.answers(ctx, g.ID(), r.Incoming) && !rec.answers(ctx, g.ID(), r.Outgoing) {
			return fmt.Errorf("cannot remove %v while neither %v nor %v answers", m.Peer, r.Incoming, r.Outgoing)
		}
		err := g.AddVoter(ctx, r.Incoming, current.Index)
		if err != nil {
			return err
		}
		if current, err = g.Configuration(); err != nil {
			return err
		}
	}
	return g.RemovePeer(ctx, m.Peer, current.Index)
}

// removable returns the unwanted members that may be removed next. If possible, it excludes those whose
// removal would give one zone a quorum: writes would then be acknowledged from that zone alone. An extra
// voter goes before any nonvoter.
func removable(members []group.Member, want []cluster.PeerID, zones placement.Zones) []group.Member {
	var extra, safe []group.Member
	for _, m := range members {
		if slices.Contains(want, m.Peer) {
			continue
		}
		extra = append(extra, m)
		if !zones.Concentrated(votersWithout(members, m.Peer)) {
			safe = append(safe, m)
		}
	}
	if len(safe) == 0 {
		return extra
	}
	voters := slices.DeleteFunc(slices.Clone(safe), func(m group.Member) bool { return !m.Voter })
	if len(voters) > 0 && countVoters(members) > placement.Replication {
		return voters
	}
	return safe
}

func votersWithout(members []group.Member, peer cluster.PeerID) []cluster.NodeID {
	var voters []cluster.NodeID
	for _, m := range members {
		if m.Voter && m.Peer != peer {
			voters = append(voters, m.Peer.Node)
		}
	}
	return voters
}

func (rec *Reconciler) answers(ctx context.Context, id cluster.GroupID, peer cluster.PeerID) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := rec.opts.Host.Status(ctx, id, peer)
	return err == nil
}
