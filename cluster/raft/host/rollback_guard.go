package host

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// rollbackGuard protects a group against a disk that was rolled back to an earlier copy. A
// peer on such a disk has forgotten votes and acknowledged entries, and could form a quorum
// with a peer that never had them. A peer loaded from disk therefore neither grants nor
// requests votes until it is in one of two states:
//
//   - Verified: it has everything it may have forgotten. A quorum is larger than one, so
//     each entry committed with its help is also in another voter's log. The peer polls all
//     other voters, and has every committed entry once its log is as up to date as the best
//     of theirs. Any leader it voted for has been in that term, so it adopts the highest
//     term reported and votes only in later ones. While it catches up, it votes only for
//     candidates whose logs are up to date in this sense.
//   - Presumed intact: no reachable node has evidence of a rollback. Nodes remember the
//     progress of each other's disks (transport.Incarnation) and report it before any request.
//     This applies when a voter stays unreachable, because an ordinary restart would
//     otherwise wait for the last node. The presumption ends if evidence appears.
//
// Appends are guarded too: a leader that was deposed by a forgotten vote must not commit
// with this peer's help.
//
// A rollback that no reachable node can attest is undetectable. The group's history may
// then fork from the one on an unreachable node. A peer that is only presumed intact and
// has no leader jumps to a term that the other history cannot have reached, so entries of
// the two histories are never mistaken for each other.
type rollbackGuard struct {
	suspected func() bool
	facade    atomic.Pointer[transport.GroupTransport]
	state     atomic.Pointer[guardState]
	// eager is set while the peer tries to speed up the first election after a start. See
	// campaignEarly.
	eager atomic.Bool
	// reached is a term that Raft has reached. Vote requests for earlier terms are let
	// through, because Raft's rejection is how the candidate learns the current term.
	reached atomic.Uint64
	// stage tracks divergence from the group. See divergence.go.
	stage atomic.Uint32
	// fenced is set once a sole voter has heard from another voter. See fence.go.
	fenced atomic.Bool
	// noRebuild makes an outvoted peer refuse snapshots. See outvoted.go.
	noRebuild atomic.Bool
	// mayRelay lets a withheld peer campaign. suspensions counts its recent ones, of which the last
	// began at suspendedAt. See withheld.go.
	mayRelay    atomic.Bool
	suspensions atomic.Int32
	suspendedAt atomic.Pointer[time.Time]
	// candidate is the latest unknown peer that asked for a vote (see admitCandidate), or the
	// latest leader that was refused (see noteLeader).
	candidate atomic.Pointer[cluster.PeerID]

	// The polling goroutine owns these fields. since is when the peer started or last saw a
	// leader, and freed is when it first became unrestricted.
	since, freed time.Time
}

// guardState is an immutable snapshot of what the polls have established.
type guardState struct {
	// verified and presumed are the two states that lift the guard. See rollbackGuard.
	verified, presumed bool
	// alone is set if the peer was verified without asking any other.
	alone bool
	// quorumReplied is set once the voters that replied form a quorum with this peer.
	quorumReplied bool
	// uninitialized is set while the peer has no log and waits for its first snapshot.
	uninitialized bool
	// allReplied is set once all other voters have replied. longest is then the end of their
	// most up-to-date log, and term is the highest in which the peer may have voted.
	allReplied bool
	longest    group.End
	term       uint64
	// jumpTerm is the term to adopt if the peer is presumed intact and has no leader.
	jumpTerm uint64
	// missing lists the unreachable voters.
	missing []cluster.PeerID
}

func newRollbackGuard(suspectsRollback func() bool) *rollbackGuard {
	p := &rollbackGuard{suspected: suspectsRollback, since: time.Now()}
	p.state.Store(&guardState{})
	p.eager.Store(true)
	return p
}

// newVerifiedGuard returns the guard of a new peer, which cannot have forgotten anything.
func newVerifiedGuard(suspectsRollback func() bool) *rollbackGuard {
	p := newRollbackGuard(suspectsRollback)
	p.state.Store(&guardState{verified: true})
	p.eager.Store(false)
	return p
}

// unrestricted reports whether the peer may vote and campaign normally.
func (p *rollbackGuard) unrestricted() bool {
	s := p.state.Load()
	return s.verified || s.presumed && !p.suspected()
}

// knowsTerm reports whether the peer can trust its term, and so may accept entries and confirm
// leaders.
func (p *rollbackGuard) knowsTerm() bool {
	s := p.state.Load()
	return s.verified || s.uninitialized || s.allReplied || s.quorumReplied && !p.suspected()
}

var errRollbackCheck = storage.Errorf(storage.Unavailable, "host: the peer has restarted and is still checking for a disk rollback")

// refuses implements transport.GroupHooks.Refuses.
func (p *rollbackGuard) refuses(request any, own bool) error {
	if err := p.rejectIfDiverged(request); err != nil {
		return err
	}
	ok := true
	switch r := request.(type) {
	case *raft.RequestVoteRequest:
		ok = p.allowsVote(r.Term, group.End{Term: r.LastLogTerm, Index: r.LastLogIndex}, own)
	case *raft.RequestPreVoteRequest:
		ok = p.allowsVote(r.Term, group.End{Term: r.LastLogTerm, Index: r.LastLogIndex}, own)
	case *raft.TimeoutNowRequest:
		ok = p.unrestricted()
	default:
		if ok = p.knowsTerm(); !ok {
			p.noteLeader(request)
		}
	}
	if !ok {
		return errRollbackCheck
	}
	return nil
}

func (p *rollbackGuard) allowsVote(term uint64, candidate group.End, own bool) bool {
	s := p.state.Load()
	if !own && term < p.reached.Load() {
		return true
	}
	if term <= s.term {
		return false
	}
	return p.unrestricted() || !own && s.allReplied && !candidate.Before(s.longest)
}

// guardSet holds the rollback guards of a host, and starts their polls.
type guardSet struct {
	poller *voterPoller
	tasks  *taskGroup
	logger *slog.Logger
	// suspectsRollback is Options.Doubtful. trustDisk is a fault for tests, which skips all checks.
	suspectsRollback func() bool
	trustDisk        bool

	mu   sync.RWMutex
	byID map[cluster.GroupID]*rollbackGuard
}

func newGuardSet(poller *voterPoller, tasks *taskGroup, logger *slog.Logger, suspectsRollback func() bool, trustDisk bool) *guardSet {
	return &guardSet{
		poller: poller, tasks: tasks, logger: logger, suspectsRollback: suspectsRollback, trustDisk: trustDisk,
		byID: make(map[cluster.GroupID]*rollbackGuard),
	}
}

func (ps *guardSet) of(id cluster.GroupID) *rollbackGuard {
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	return ps.byID[id]
}

func (ps *guardSet) set(id cluster.GroupID, p *rollbackGuard) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p == nil {
		delete(ps.byID, id)
	} else {
		ps.byID[id] = p
	}
}

// setVerified gives a peer a guard that needs no check.
func (ps *guardSet) setVerified(id cluster.GroupID) {
	ps.set(id, newVerifiedGuard(ps.suspectsRollback))
}

// start starts the rollback check for a peer that is about to start.
func (ps *guardSet) start(id cluster.GroupID) {
	if ps.trustDisk {
		ps.setVerified(id)
		return
	}
	p := newRollbackGuard(ps.suspectsRollback)
	ps.set(id, p)
	ps.tasks.wg.Go(func() { ps.poller.run(ps.tasks.ctx, id, p, func() bool { return ps.of(id) == p }) })
}

// suspectedRollbacks lists those of the given peers that are not yet verified.
func (ps *guardSet) suspectedRollbacks(groups []*group.Group) []SuspectedRollback {
	var suspectedRollbacks []SuspectedRollback
	for _, g := range groups {
		if p := ps.of(g.ID()); p != nil {
			if s := p.state.Load(); !s.verified || p.unchecked(g) {
				suspectedRollbacks = append(suspectedRollbacks, SuspectedRollback{Group: g.ID(), Missing: s.missing})
			}
		}
	}
	return suspectedRollbacks
}

// knowsTerm reports whether the local peer of a group can trust its term.
func (ps *guardSet) knowsTerm(id cluster.GroupID) bool {
	p := ps.of(id)
	return p == nil || p.knowsTerm()
}

// ReportedTerm returns the term to report to a leader that is confirming its leadership. It is
// 0 while the peer may have forgotten a later term.
func (h *Host) ReportedTerm(g *group.Group) uint64 {
	if !h.guards.knowsTerm(g.ID()) {
		return 0
	}
	return g.Term()
}

// SuspectedRollback identifies a peer whose rollback check is incomplete, and the voters it waits for.
type SuspectedRollback struct {
	Group   cluster.GroupID
	Missing []cluster.PeerID
}

// SuspectedRollbacks lists the local peers that are not yet verified against a disk rollback.
func (h *Host) SuspectedRollbacks() []SuspectedRollback {
	return h.guards.suspectedRollbacks(h.Groups())
}
