package group

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
)

// While D replaces C, the voters A, B, C and D are the joint configuration of {A, B, C} and
// {A, B, D}. Its quorums are any three voters, and {A, B}. docs/design/raft.md explains why that is
// safe, and package transport makes Raft count {A, B}.

// jointVoters is the number of voters in a joint configuration.
const jointVoters = 4

// replacesMark joins the IDs of the incoming and the outgoing voter in the incoming voter's address,
// which is the only free field of a configuration entry. It has an effect only while both are voters.
const replacesMark = " replaces "

// Replacement names the two voters by which the halves of a joint configuration differ. It is zero
// in any other configuration.
type Replacement struct {
	Outgoing, Incoming cluster.PeerID
}

// Active reports whether the configuration is joint.
func (r Replacement) Active() bool { return r != Replacement{} }

// Involves reports whether a peer is the outgoing or the incoming voter.
func (r Replacement) Involves(peer cluster.PeerID) bool {
	return r.Active() && (peer == r.Outgoing || peer == r.Incoming)
}

// address returns the incoming voter's Raft address.
func (r Replacement) address() raft.ServerAddress {
	return raft.ServerAddress(r.Incoming.String() + replacesMark + r.Outgoing.String())
}

// Quorum decides which sets of peers can commit entries and elect a leader.
type Quorum struct {
	// Voters is in the order of the configuration.
	Voters      []cluster.PeerID
	Replacement Replacement
}

// Reached returns the greatest number that all peers of some quorum have reached.
func (q Quorum) Reached(number func(cluster.PeerID) uint64) uint64 {
	if len(q.Voters) == 0 {
		return 0
	}
	all, staying := make([]uint64, 0, jointVoters), ^uint64(0)
	for _, peer := range q.Voters {
		n := number(peer)
		all = append(all, n)
		if !q.Replacement.Involves(peer) {
			staying = min(staying, n)
		}
	}
	slices.Sort(all)
	// Without a replacement, staying is the minimum of all voters and changes nothing.
	return max(all[(len(all)-1)/2], staying)
}

// FormedBy reports whether the peers for which present is true include a quorum.
func (q Quorum) FormedBy(present func(cluster.PeerID) bool) bool {
	return q.Reached(func(peer cluster.PeerID) uint64 {
		if present(peer) {
			return 1
		}
		return 0
	}) == 1
}

// Quorum returns the quorum rule of the configuration.
func (c Configuration) Quorum() Quorum {
	q := Quorum{Voters: make([]cluster.PeerID, 0, len(c.Members)), Replacement: c.Replacement}
	for _, m := range c.Members {
		if m.Voter {
			q.Voters = append(q.Voters, m.Peer)
		}
	}
	return q
}

// Quorum returns the quorum rule of the newest configuration in the peer's log, committed or not.
func (g *Group) Quorum() (Quorum, error) {
	c, err := g.newestConfiguration()
	return c.Quorum(), err
}

// configurationOf converts Raft's configuration, which has no index.
func configurationOf(c raft.Configuration) (Configuration, error) {
	members, err := membersOf(c)
	if err != nil {
		return Configuration{}, err
	}
	return Configuration{Members: members, Replacement: replacementOf(c, members)}, nil
}

func replacementOf(c raft.Configuration, members []Member) Replacement {
	if len(members) < jointVoters || len(Configuration{Members: members}.Quorum().Voters) != jointVoters {
		return Replacement{}
	}
	for i, server := range c.Servers {
		_, id, _ := strings.Cut(string(server.Address), replacesMark)
		outgoing, err := cluster.ParsePeerID(id)
		if err == nil && members[i].Voter && slices.Contains(members, Member{Peer: outgoing, Voter: true}) {
			return Replacement{Outgoing: outgoing, Incoming: members[i].Peer}
		}
	}
	return Replacement{}
}

// PrepareReplacement is AddNonvoter for a peer that is expected to replace a voter. The peer gets the
// address that BeginReplacement will give it, because Raft races with its own replicators when an address
// changes. The peer can still be promoted in any other way.
func (g *Group) PrepareReplacement(ctx context.Context, r Replacement, prev uint64) error {
	q, err := g.Quorum()
	if err != nil {
		return err
	}
	if !q.canBecomeJoint() || slices.Contains(q.Voters, r.Incoming) {
		return g.AddNonvoter(ctx, r.Incoming, prev)
	}
	return g.change(ctx, "add nonvoter", r.Incoming, func(id raft.ServerID, wait time.Duration) raft.IndexFuture {
		return g.raft.AddNonvoter(id, r.address(), prev, wait)
	})
}

func (q Quorum) canBecomeJoint() bool {
	return len(q.Voters) == jointVoters-1
}

// BeginReplacement is AddVoter for a peer that replaces one of three voters. The group then keeps its
// quorum if both are lost. RemovePeer of either ends the replacement. So does AddVoter of the incoming
// peer, which leaves four ordinary voters. No other voter can be added or removed until then.
//
// With another number of voters, it is the same as AddVoter.
func (g *Group) BeginReplacement(ctx context.Context, r Replacement, prev uint64) error {
	q, err := g.Quorum()
	if err != nil {
		return err
	}
	if !slices.Contains(q.Voters, r.Outgoing) || slices.Contains(q.Voters, r.Incoming) {
		return storage.Errorf(storage.Unavailable, "group %v: %v cannot replace %v: the voters are %v", g.opts.ID, r.Incoming, r.Outgoing, q.Voters)
	}
	if !q.canBecomeJoint() {
		return g.AddVoter(ctx, r.Incoming, prev)
	}
	return g.change(ctx, "add voter", r.Incoming, func(id raft.ServerID, wait time.Duration) raft.IndexFuture {
		return g.raft.AddVoter(id, r.address(), prev, wait)
	})
}

// checkVoterChange refuses to add or remove a voter if the result would have a quorum without either
// staying voter of a replacement. Raft's check of the previous index rules out a later configuration.
func (g *Group) checkVoterChange(peer cluster.PeerID, add bool) error {
	q, err := g.Quorum()
	if err != nil {
		return err
	}
	if r := q.Replacement; r.Active() && !r.Involves(peer) && add != slices.Contains(q.Voters, peer) {
		return storage.Errorf(storage.Unavailable, "group %v: cannot add or remove voter %v while %v replaces %v", g.opts.ID, peer, r.Incoming, r.Outgoing)
	}
	return nil
}

// JointPartner implements transport.GroupHooks.JointPartner.
func (g *Group) JointPartner() (partner, outgoing cluster.PeerID, ok bool) {
	q, err := g.Quorum()
	if err != nil || !q.Replacement.Active() {
		return partner, outgoing, false
	}
	staying := slices.DeleteFunc(q.Voters, q.Replacement.Involves)
	at := slices.Index(staying, g.opts.Peer)
	if at < 0 {
		return partner, outgoing, false
	}
	return staying[1-at], q.Replacement.Outgoing, true
}

var errOwnRemoval = storage.Errorf(storage.Unavailable, "group: a voter does not store its own removal before that is committed")

// RefuseOwnRemoval returns an error if a request would append the uncommitted removal of this voter.
//
// Raft does not let a peer campaign once its log has that entry. If the leader failed after reaching
// only this peer, the others would still need its vote, and it would refuse them for their shorter logs.
func (g *Group) RefuseOwnRemoval(req *raft.AppendEntriesRequest) error {
	for _, e := range req.Entries {
		if e.Type != raft.LogConfiguration || e.Index <= req.LeaderCommitIndex || e.Index <= g.LastIndex() && e.Term != req.Term {
			continue
		}
		self := raft.ServerID(g.opts.Peer.String())
		if slices.ContainsFunc(raft.DecodeConfiguration(e.Data).Servers, func(s raft.Server) bool { return s.ID == self }) {
			continue
		}
		if q, err := g.Quorum(); err == nil && slices.Contains(q.Voters, g.opts.Peer) {
			return errOwnRemoval
		}
	}
	return nil
}
