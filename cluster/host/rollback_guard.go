package host

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// A disk may have been put back to an earlier copy of itself. Its peers have then
// forgotten votes that they gave and entries that they acknowledged, and could form a
// quorum with another peer that never had them. So a peer that is started from the disk
// is on probation: it gives no vote and asks for none until one of these is known.
//
//   - It has all that it may have forgotten. Whatever was committed with its help is in
//     the log of another voter, too, since a quorum is more than one. So it asks all
//     others where their logs end: once its own log ends no earlier than the longest of
//     them, it has every committed entry. Whoever was elected with its vote has been in
//     that term. So it goes to the latest term of all others, and votes in later ones
//     only. Until its log is long enough, it votes for those whose logs are.
//   - It has forgotten nothing, as far as anybody knows who answers: nodes remember how
//     far each other's disks had come (transport.Life), and tell it before they ask for
//     anything. That is enough where some voter does not answer for a while, or an
//     ordinary restart would have to wait for the last node. It is a presumption, and is
//     over when somebody does remember more.
//
// The same goes for entries: a leader that was deposed with this peer's forgotten vote
// must not commit anything with its help.
//
// What no node remembers that answers cannot be noticed. Another history of the group may
// then begin, beside the one that a node which is away knows. So that their entries are
// never taken for the same, a peer that only presumes, and has no leader, goes on in a
// term that is far from all that the other history can have come to.
type probation struct {
	doubtful func() bool
	facade   atomic.Pointer[transport.GroupTransport]
	standing atomic.Pointer[standing]
	// eager is set until the group has a leader after the start, as far as the peer can
	// help it: see elect.
	eager atomic.Bool
	// reached is a term that raft has come to. It refuses candidates of earlier ones by
	// itself, and tells them of its own: they would never hear of it otherwise.
	reached atomic.Uint64
	// stage is for a peer that holds what its group has lost: see contradiction.go.
	stage atomic.Uint32
	// candidate is the latest unknown peer that asked for a vote (see admitCandidate), or the
	// latest leader that was refused (see noteLeader).
	candidate atomic.Pointer[cluster.PeerID]

	// The rest belongs to the goroutine that surveys. since is when the peer began to
	// miss a leader, or was started, and freed when it was free first.
	since, freed time.Time
}

// standing is what a peer on probation knows.
type standing struct {
	// sure is set once the peer has all that it may have forgotten, and presumed if it
	// has forgotten nothing as far as anybody knows.
	sure, presumed bool
	// heard is set once others have answered that are a quorum with this peer.
	heard bool
	// blank is set while the peer waits for its first state, and has no log to speak of.
	blank bool
	// surveyed is set once all other voters have: then longest is where the longest of
	// their logs ends, and term the latest in which the peer may have voted.
	surveyed bool
	longest  group.End
	term     uint64
	// far is the term that a peer which presumes without a leader goes to.
	far uint64
	// missing are the voters that do not answer.
	missing []cluster.PeerID
}

func newProbation(doubtful func() bool) *probation {
	p := &probation{doubtful: doubtful, since: time.Now()}
	p.standing.Store(&standing{})
	p.eager.Store(true)
	return p
}

// newborn is the standing of a peer that was never here before.
func newborn(doubtful func() bool) *probation {
	p := newProbation(doubtful)
	p.standing.Store(&standing{sure: true})
	p.eager.Store(false)
	return p
}

// free reports whether the peer may do whatever any peer may.
func (p *probation) free() bool {
	s := p.standing.Load()
	return s.sure || s.presumed && !p.doubtful()
}

// trusts reports whether the peer knows in which term it is: whether it may take
// entries and confirm leaders.
func (p *probation) trusts() bool {
	s := p.standing.Load()
	return s.sure || s.blank || s.surveyed || s.heard && !p.doubtful()
}

var errProbation = storage.Errorf(storage.Unavailable, "host: the peer has restarted and is still checking for a disk rollback")

// refuses is transport.GroupHooks.Refuses.
func (p *probation) refuses(request any, own bool) error {
	if err := p.objects(request); err != nil {
		return err
	}
	ok := true
	switch r := request.(type) {
	case *raft.RequestVoteRequest:
		ok = p.votes(r.Term, group.End{Term: r.LastLogTerm, Index: r.LastLogIndex}, own)
	case *raft.RequestPreVoteRequest:
		ok = p.votes(r.Term, group.End{Term: r.LastLogTerm, Index: r.LastLogIndex}, own)
	case *raft.TimeoutNowRequest:
		ok = p.free()
	default:
		if ok = p.trusts(); !ok {
			p.noteLeader(request)
		}
	}
	if !ok {
		return errProbation
	}
	return nil
}

func (p *probation) votes(term uint64, candidate group.End, own bool) bool {
	s := p.standing.Load()
	if !own && term < p.reached.Load() {
		return true
	}
	if term <= s.term {
		return false
	}
	return p.free() || !own && s.surveyed && !candidate.Before(s.longest)
}

// probations are those of a host's peers, and what ends them.
type probations struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	mu     sync.RWMutex
	byID   map[cluster.GroupID]*probation
}

func (ps *probations) init() {
	ps.ctx, ps.cancel = context.WithCancel(context.Background())
	ps.byID = make(map[cluster.GroupID]*probation)
}

func (ps *probations) of(id cluster.GroupID) *probation {
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	return ps.byID[id]
}

func (ps *probations) set(id cluster.GroupID, p *probation) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p == nil {
		delete(ps.byID, id)
	} else {
		ps.byID[id] = p
	}
}

func (ps *probations) close() {
	ps.cancel()
	ps.wg.Wait()
}

// trusts reports whether this node's peer of a group knows in which term it is.
func (h *Host) trusts(id cluster.GroupID) bool {
	p := h.probations.of(id)
	return p == nil || p.trusts()
}

// TermTold is the term of this node's peer for leaders that want to be confirmed, 0
// while the peer may have forgotten a later one.
func (h *Host) TermTold(g *group.Group) uint64 {
	if !h.trusts(g.ID()) {
		return 0
	}
	return g.Term()
}

// Doubt is a peer that may have forgotten something, and who would have to answer for
// that to be known.
type Doubt struct {
	Group   cluster.GroupID
	Missing []cluster.PeerID
}

// Doubts are the peers of this node that are not known to have all that they may ever
// have promised, by group.
func (h *Host) Doubts() []Doubt {
	var doubts []Doubt
	for _, g := range h.Groups() {
		if p := h.probations.of(g.ID()); p != nil {
			if s := p.standing.Load(); !s.sure {
				doubts = append(doubts, Doubt{Group: g.ID(), Missing: s.missing})
			}
		}
	}
	return doubts
}

// onProbation puts a peer that is about to start on probation.
func (h *Host) onProbation(id cluster.GroupID) {
	if h.opts.GroupFaults.TrustDisk {
		h.probations.set(id, newborn(h.opts.Doubtful))
		return
	}
	p := newProbation(h.opts.Doubtful)
	h.probations.set(id, p)
	h.probations.wg.Go(func() { h.probe(h.probations.ctx, id, p) })
}
