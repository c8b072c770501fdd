package host

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
)

// The bodies of what nodes ask each other about their groups. Numbers are
// unsigned varints. A replica is written plus one; 0 says that the node has no
// peer of the group.
//
//	ConfirmTerm  question  group …
//	             answer    (replica term) …           one for each group
//	             answer    the node's time, see package clock, if about no group
//	GroupStatus  question  empty; the group is in the frame
//	             answer    replica term last applied, and 1 if the disk is slow
//	             question  1
//	             answer    as above, and what report.tells is about, if it is known:
//	                       flags, term and index of the log's end, index
//	                       of the configuration, count of its voters, each with its length,
//	                       and in a joint configuration the outgoing and the incoming voter
//	             question  2
//	             answer    as for 1. With flagLogged, three lists of peers come before the count:
//	                       the voters of the newest configuration in the log, its outgoing and
//	                       incoming voter or none, and the adjacent voters
//	             question  3, and an age in milliseconds
//	             answer    as for 2. flagVerified says that a read of the peer's whole state has begun
//	                       within that age, and succeeded. Release 1.0.0 never sets it
//
// ConfirmTerm reads the terms after the question has come: see confirmer.

func appendGroup(dst []byte, id cluster.GroupID) []byte {
	return binary.AppendUvarint(dst, uint64(id))
}

type termAnswer struct {
	replica, term uint64
	err           error
}

// nextTermAnswer takes an answer about one group from the front. A node without
// a peer answers with term 0, in which nobody leads.
func nextTermAnswer(b []byte) (termAnswer, []byte) {
	r := codec.Reader{Rest: b}
	replica, term := r.Uvarint(), r.Uvarint()
	if replica == 0 {
		term = 0
	}
	return termAnswer{replica: replica - 1, term: term, err: r.Err(message)}, r.Rest
}

// serveConfirm answers ConfirmTerm.
func (h *Host) serveConfirm(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	if len(body) == 0 && h.opts.TellTime != nil {
		reply(h.opts.TellTime(), nil)
		return
	}
	r := codec.Reader{Rest: body}
	answer := make([]byte, 0, 2*len(body)+8)
	for len(r.Rest) > 0 {
		id := cluster.GroupID(r.Uvarint())
		g, ok := h.Group(id)
		if !ok || !h.guards.knowsTerm(id) {
			answer = append(answer, 0, 0)
			continue
		}
		answer = binary.AppendUvarint(answer, g.Peer().Replica+1)
		answer = binary.AppendUvarint(answer, g.Term())
	}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	reply(answer, nil)
}

// Status is how far a peer is.
type Status struct {
	Peer cluster.PeerID
	// Term is the peer's current term.
	Term uint64
	// LastIndex is that of its last log entry, Applied of the last one applied.
	LastIndex, Applied uint64
	// SlowDisk is set if the node's disk is slow, or its latest syncs were.
	SlowDisk bool
}

// Status asks a peer, on this node or another, how far it is.
func (h *Host) Status(ctx context.Context, id cluster.GroupID, peer cluster.PeerID) (Status, error) {
	body, err := h.opts.Transport.CallWait(ctx, peer.Node, transport.Control, transport.GroupStatus, id, nil)
	if err != nil {
		return Status{}, fmt.Errorf("host: status of peer %v of group %v: %w", peer, id, err)
	}
	r := codec.Reader{Rest: body}
	replica := r.Uvarint()
	s := Status{Peer: peer, Term: r.Uvarint(), LastIndex: r.Uvarint(), Applied: r.Uvarint()}
	if err := r.Err(message); err != nil {
		return Status{}, err
	}
	if replica != peer.Replica+1 {
		return Status{}, storage.Errorf(storage.Unavailable, "peer %v of group %v: %w", peer, id, errNotRunning)
	}
	if s.SlowDisk = len(r.Rest) > 0 && r.Rest[0] == 1; s.SlowDisk {
		h.space.noteSlow(peer.Node)
	}
	return s, nil
}

// report is what another voter answers a rollbackGuard.
type report struct {
	peer cluster.PeerID
	term uint64
	// tells is set if the rest is there: a peer may be unable to read its log.
	tells bool
	// led says that the voter knows a leader, free that it can vote, and eager that it
	// campaigns if it is the one to do so.
	led, free, eager bool
	end              group.End
	// stateless says that the voter is withheld or empty, and suspect that it lacks or cannot read some keys.
	stateless, suspect bool
	// verified is flagVerified.
	verified bool
	// voters are those by the newest configuration that it has applied.
	voters voters
	// logged are those by the newest configuration in its log. They are empty if it cannot read that.
	logged voters
	err    error
}

// askEnd asks another voter where its log ends.
func (h *Host) askEnd(ctx context.Context, id cluster.GroupID, peer cluster.PeerID) report {
	return h.askReport(ctx, id, peer, []byte{askLogged})
}

func (h *Host) askReport(ctx context.Context, id cluster.GroupID, peer cluster.PeerID, question []byte) report {
	body, err := h.opts.Transport.CallWait(ctx, peer.Node, transport.Control, transport.GroupStatus, id, question)
	if err != nil {
		return report{err: err}
	}
	return decodeReport(peer, body)
}

// Everywhere reports whether the logs of all peers given are that of this node's peer, which
// leads the group, up to an index.
func (h *Host) Everywhere(ctx context.Context, g *group.Group, index uint64, peers []cluster.PeerID) bool {
	term, leads := g.Leading()
	return leads && !slices.ContainsFunc(peers, func(peer cluster.PeerID) bool {
		// Whoever has an entry of the leader's term has all that were before it.
		r := h.askEnd(ctx, g.ID(), peer)
		return r.err != nil || !r.tells || r.end.Term != term || r.end.Index < index
	})
}

// Removed reports whether one of the given peers has applied a configuration in which the local peer
// no longer votes. A peer that cannot report its configuration counts as one.
func (h *Host) Removed(ctx context.Context, g *group.Group, peers []cluster.PeerID) bool {
	own := g.Machine().Meta().ConfigIndex
	return slices.ContainsFunc(peers, func(peer cluster.PeerID) bool {
		if peer.Node == h.opts.Node {
			return false
		}
		ctx, cancel := context.WithTimeout(ctx, h.opts.Tuning.HeartbeatTimeoutOf(g.ID()))
		defer cancel()
		r := h.askEnd(ctx, g.ID(), peer)
		return r.err == nil && (!r.tells || r.voters.index >= max(own, 1) && !slices.Contains(r.voters.peers, g.Peer()))
	})
}

func decodeReport(peer cluster.PeerID, body []byte) report {
	r := codec.Reader{Rest: body}
	replica := r.Uvarint()
	answer := report{peer: peer, term: r.Uvarint(), led: true}
	answer.stateless = r.Uvarint() == 0
	r.Uvarint()
	if answer.err = r.Err(message); answer.err == nil && replica != peer.Replica+1 {
		answer.err = errNotRunning
	}
	if answer.err != nil || len(r.Rest) == 0 {
		return answer
	}
	answer.tells = true
	flags := r.Uvarint()
	answer.led, answer.free, answer.eager = flags&flagLed != 0, flags&flagFree != 0, flags&flagEager != 0
	answer.suspect, answer.verified = flags&flagSuspect != 0, flags&flagVerified != 0
	answer.end = group.End{Term: r.Uvarint(), Index: r.Uvarint()}
	answer.voters.index = r.Uvarint()
	answer.voters.end = answer.end
	if flags&flagLogged != 0 {
		answer.logged = answer.voters
		answer.logged.peers = readPeers(&r)
		if pair := readPeers(&r); len(pair) == 2 {
			answer.logged.replacement = group.Replacement{Outgoing: pair[0], Incoming: pair[1]}
		}
		answer.logged.adjacent = readPeers(&r)
	}
	answer.voters.peers = readPeers(&r)
	if len(r.Rest) > 0 {
		answer.voters.replacement = group.Replacement{Outgoing: readPeer(&r), Incoming: readPeer(&r)}
	}
	answer.err = r.Err(message)
	return answer
}

func readPeer(r *codec.Reader) cluster.PeerID {
	peer, err := cluster.ParsePeerID(string(r.Bytes()))
	if err != nil {
		r.Fail(err.Error())
	}
	return peer
}

func readPeers(r *codec.Reader) (peers []cluster.PeerID) {
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		peers = append(peers, readPeer(r))
	}
	return peers
}

func appendPeers(dst []byte, peers []cluster.PeerID) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(peers)))
	for _, peer := range peers {
		dst = codec.AppendBytes(dst, peer.String())
	}
	return dst
}

var errNotRunning = storage.Errorf(storage.Unavailable, "host: the peer is not running")

// The flags of a report.
const (
	flagLed = 1 << iota
	flagFree
	flagEager
	flagSuspect
	flagLogged
	flagVerified
)

const (
	// askLogged is the question of a node that can read flagLogged.
	askLogged = 2
	// askVerified also has the peer read its whole state.
	askVerified = 3
)

// appendReport appends what a rollbackGuard wants to know besides a status.
func (h *Host) appendReport(answer []byte, g *group.Group, question []byte) []byte {
	withLogged := question[0] >= askLogged
	end, ok := g.End()
	c, err := g.Configuration()
	if !ok || err != nil {
		return answer
	}
	var flags uint64
	if known(g) {
		flags |= flagLed
	}
	p := h.guards.of(g.ID())
	if p == nil || p.unrestricted() {
		flags |= flagFree
	}
	if p != nil && p.eager.Load() {
		flags |= flagEager
	}
	if h.Unreadable(g.ID()) || g.Machine().CheckCopyable() != nil {
		flags |= flagSuspect
	} else if age, n := binary.Uvarint(question[1:]); question[0] == askVerified && n > 0 && !g.Withheld() &&
		h.verifier.verified(g.ID(), g.Machine(), time.Now().Add(-time.Duration(age)*time.Millisecond)) {
		flags |= flagVerified
	}
	if withLogged {
		flags |= flagLogged
	}
	for _, n := range []uint64{flags, end.Term, end.Index, c.Index} {
		answer = binary.AppendUvarint(answer, n)
	}
	if withLogged {
		q, _ := g.Quorum() // has no voters after an error, so the applied ones count
		var pair []cluster.PeerID
		if r := q.Replacement; r.Active() {
			pair = []cluster.PeerID{r.Outgoing, r.Incoming}
		}
		answer = appendPeers(appendPeers(appendPeers(answer, q.Voters), pair), g.AdjacentVoters())
	}
	answer = appendPeers(answer, c.Quorum().Voters)
	if r := c.Replacement; r.Active() {
		answer = codec.AppendBytes(codec.AppendBytes(answer, r.Outgoing.String()), r.Incoming.String())
	}
	return answer
}

// known reports whether a peer knows a leader.
func known(g *group.Group) bool {
	_, ok := g.Leader()
	return ok
}

// serveStatus answers GroupStatus.
func (h *Host) serveStatus(_ cluster.NodeID, id cluster.GroupID, question []byte, reply transport.Reply) {
	g, ok := h.Group(id)
	if !ok {
		reply([]byte{0, 0, 0, 0}, nil)
		return
	}
	answer := binary.AppendUvarint(nil, g.Peer().Replica+1)
	answer = binary.AppendUvarint(answer, g.Term())
	last := g.LastIndex()
	if g.Withheld() {
		last = 0 // so that no leader tries to hand over to it
	}
	answer = binary.AppendUvarint(answer, last)
	answer = binary.AppendUvarint(answer, g.Machine().Meta().AppliedIndex)
	if len(question) > 0 {
		answer = h.appendReport(answer, g, question)
	} else if latency := h.DiskLatency(); latency.Slow || latency.Suspect {
		answer = append(answer, 1)
	}
	reply(answer, nil)
}

// message is what errors call what cannot be read.
const message = "host: a message"
