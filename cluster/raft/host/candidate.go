package host

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// admitCandidate lets a peer that has missed a membership change vote for a new member.
//
// hashicorp/raft rejects a candidate that is not a voter in the receiver's configuration. Only a
// leader can update that configuration, so a quorum of a stale peer and a new one would never
// elect one. Raft's safety does not depend on the check (Ongaro's dissertation, section 4.1). It is
// skipped only if the candidate's log is ahead, so that its configuration may be the newer one.
//
// The library uses the header's ID for that check alone, and records the vote under its Addr.
func (ps *guardSet) admitCandidate(id cluster.GroupID, request any) {
	var header *raft.RPCHeader
	var theirs group.End
	switch r := request.(type) {
	case *raft.RequestVoteRequest:
		header, theirs = &r.RPCHeader, group.End{Term: r.LastLogTerm, Index: r.LastLogIndex}
	case *raft.RequestPreVoteRequest:
		header, theirs = &r.RPCHeader, group.End{Term: r.LastLogTerm, Index: r.LastLogIndex}
	default:
		return
	}
	g, ok := ps.poller.running(id)
	candidate, err := cluster.ParsePeerID(string(header.ID))
	if !ok || err != nil {
		return
	}
	v, _ := votersOf(g)
	if p := ps.of(id); p != nil && len(v.peers) == 0 {
		p.candidate.Store(&candidate) // an empty child learns the voters from it
	}
	if len(v.peers) == 0 || slices.Contains(v.peers, candidate) {
		return
	}
	if own, ok := g.End(); !ok || !own.Before(theirs) {
		return
	}
	header.ID = []byte(v.peers[0].String())
	if p := ps.of(id); p != nil {
		p.candidate.Store(&candidate)
	}
}

// pollCandidate gets the report of an unknown candidate. It may be the only live peer that
// can tell a guarded peer who the voters are now.
func (vp *voterPoller) pollCandidate(ctx context.Context, g *group.Group, p *rollbackGuard) []report {
	candidate := p.candidate.Load()
	if candidate == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, vp.tuning.HeartbeatTimeoutOf(g.ID())/2)
	defer cancel()
	r := vp.askEnd(ctx, g.ID(), *candidate)
	if r.err != nil {
		p.candidate.CompareAndSwap(candidate, nil)
		return nil
	}
	return []report{r}
}

// noteLeader makes the next poll ask the sender of a refused request who the voters are.
// All voters that this peer knows may have been replaced while it was down.
func (p *rollbackGuard) noteLeader(request any) {
	if r, ok := request.(raft.WithRPCHeader); ok {
		if leader, err := cluster.ParsePeerID(string(r.GetRPCHeader().ID)); err == nil {
			p.candidate.Store(&leader)
		}
	}
}
