package transport

import (
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage"
)

// In a joint configuration (see group.Quorum) the two staying voters are a quorum, but Raft wants
// three of four. A staying voter therefore sends its requests for the outgoing voter to the other
// staying voter, its partner, as well. If the partner agrees first, Raft gets that as the outgoing
// voter's answer, so the third vote exists only when both staying voters have really given theirs.
//
// This applies only to the joint configuration in which the peer campaigned. A leader from
// before may have requests to the outgoing voter that wait indefinitely. If it loses both the
// outgoing and the incoming voter, it steps down, and the staying voters hold an election.

// jointTerm is the latest term in which this peer has asked for votes.
type jointTerm struct {
	term     uint64
	outgoing cluster.PeerID
	// joint is set while the partner may answer for the outgoing voter. It is never set again in a term.
	joint atomic.Bool
}

// peerAt returns the peer at a Raft address. Package group may put a note after the peer's ID.
func peerAt(address raft.ServerAddress) (cluster.PeerID, error) {
	id := string(address)
	if slash := strings.IndexByte(id, '/'); slash >= 0 {
		if space := strings.IndexByte(id[slash:], ' '); space >= 0 {
			id = id[:slash+space]
		}
	}
	return cluster.ParsePeerID(id)
}

// noteCandidacy records, before the first vote request of a term, whether the configuration is joint.
func (g *GroupTransport) noteCandidacy(term uint64) {
	_, outgoing, joint := g.hooks.Load().JointPartner()
	next := &jointTerm{term: term, outgoing: outgoing}
	next.joint.Store(joint)
	for {
		last := g.candidacy.Load()
		if last != nil && last.term >= term || g.candidacy.CompareAndSwap(last, next) {
			return
		}
	}
}

// partnerFor returns the voter that may answer for peer.
func (g *GroupTransport) partnerFor(peer cluster.PeerID) (cluster.PeerID, bool) {
	partner, outgoing, ok := g.hooks.Load().JointPartner()
	return partner, ok && peer == outgoing
}

// partnerInTerm is partnerFor for the leader of a term.
func (g *GroupTransport) partnerInTerm(peer cluster.PeerID, term uint64) (cluster.PeerID, bool) {
	c := g.candidacy.Load()
	if c == nil || c.term != term || c.outgoing != peer || !c.joint.Load() {
		return cluster.PeerID{}, false
	}
	partner, ok := g.partnerFor(peer)
	if !ok {
		c.joint.Store(false) // this request takes the ordinary path, where it may wait indefinitely
	}
	return partner, ok
}

// hasPartner reports whether another voter may answer for peer in the current term.
func (g *GroupTransport) hasPartner(peer cluster.PeerID) bool {
	c := g.candidacy.Load()
	if c == nil {
		return false
	}
	_, ok := g.partnerInTerm(peer, c.term)
	return ok
}

// beforeSnapshot stops the partner from answering for a peer that gets a snapshot. Raft sends that peer
// no entries meanwhile, so the partner's heartbeats could keep a leader in office that cannot commit.
func (g *GroupTransport) beforeSnapshot(peer cluster.PeerID) {
	if g.hasPartner(peer) {
		g.candidacy.Load().joint.Store(false)
	}
}

// requestVote asks a peer for a vote or pre-vote, and its partner too if it has one.
func requestVote[R any](g *GroupTransport, peer cluster.PeerID, resp *R, ask func(cluster.PeerID, *R) error, granted func(*R) bool) error {
	if partner, ok := g.partnerFor(peer); ok {
		return requestFromBoth(g, peer, partner, resp, ask, granted)
	}
	return ask(peer, resp)
}

// appendJointly sends a request to the outgoing voter and to the partner until there is an answer.
//
// Raft may then overestimate the outgoing voter's log. That voter rejects the next request that it
// gets, as any follower with a gap does, and is sent what it lacks.
func (g *GroupTransport) appendJointly(peer cluster.PeerID, lane Lane, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	request := *args // Raft reuses args, and the slower call outlives this one
	send := func(to cluster.PeerID, r *raft.AppendEntriesResponse) error {
		return g.appendAll(to, lane, &request, r)
	}
	attempt := func() error {
		partner, ok := g.partnerInTerm(peer, request.Term)
		if !ok {
			return send(peer, resp)
		}
		err := requestFromBoth(g, peer, partner, resp, send, func(r *raft.AppendEntriesResponse) bool { return r.Success })
		if mayPass(err) {
			// The cause is not wrapped, or persist would wait for a stream to the outgoing voter.
			return storage.Errorf(storage.Unavailable, "neither %v nor %v accepted the request: %v", peer, partner, err)
		}
		return err
	}
	over, leave := g.duties.begin(request.Term, peer)
	defer leave()
	return g.persist(peer, lane, attempt(), over, attempt)
}

// requestFromBoth returns the outgoing voter's answer or the partner's agreement, whichever comes first.
// If there is neither, it returns the outgoing voter's error.
func requestFromBoth[R any](g *GroupTransport, outgoing, partner cluster.PeerID, resp *R, ask func(cluster.PeerID, *R) error, agrees func(*R) bool) error {
	if !g.t.enter() {
		return errClosed()
	}
	type outcome struct {
		from cluster.PeerID
		resp R
		err  error
	}
	outcomes := make(chan *outcome, 2)
	for _, peer := range [...]cluster.PeerID{outgoing, partner} {
		g.t.goroutine("transport joint request", func() {
			o := &outcome{from: peer}
			o.err = ask(peer, &o.resp)
			outcomes <- o
		})
	}
	g.t.running.Done()
	var err error
	for range 2 {
		o := <-outcomes
		if o.err == nil && (o.from == outgoing || agrees(&o.resp)) {
			*resp = o.resp
			return nil
		}
		if o.from == outgoing {
			err = o.err
		}
	}
	return err
}
