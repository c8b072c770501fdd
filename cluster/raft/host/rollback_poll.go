package host

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// This file polls the other voters to lift a peer's rollbackGuard.

const (
	// Polls back off from minPollInterval to maxPollInterval. idlePollInterval applies once
	// the peer is presumed intact and nothing waits for the result.
	minPollInterval  = 5 * time.Millisecond
	maxPollInterval  = 250 * time.Millisecond
	idlePollInterval = 10 * time.Second
	// presumeAfter is how many heartbeat timeouts a peer waits for unreachable voters before
	// it is presumed intact. presumeLate is the wait for a leader when all voters reply: the
	// one with the longest log may be unable to lead.
	presumeAfter = 1
	presumeLate  = 10
	// eagerFor is how many heartbeat timeouts an unrestricted peer keeps trying campaignEarly.
	eagerFor = 2

	forkTermGap = group.ForkTermGap
)

// voterPoller runs the polls of all guards of a host.
type voterPoller struct {
	// running returns the local peer of a group, and askEnd queries another one.
	running func(cluster.GroupID) (*group.Group, bool)
	askEnd  func(context.Context, cluster.GroupID, cluster.PeerID) report
	tuning  group.Tuning
	pacer   pollPacer
}

func newVoterPoller(
	running func(cluster.GroupID) (*group.Group, bool),
	askEnd func(context.Context, cluster.GroupID, cluster.PeerID) report,
	tuning group.Tuning,
) *voterPoller {
	return &voterPoller{running: running, askEnd: askEnd, tuning: tuning, pacer: pollPacer{slots: make(chan struct{}, pollSlots)}}
}

// run polls the other voters until the peer is verified, or p is no longer its current guard.
func (vp *voterPoller) run(ctx context.Context, id cluster.GroupID, p *rollbackGuard, current func() bool) {
	for pause := (loop.Backoff{Min: minPollInterval, Max: maxPollInterval}); current(); {
		if g, ok := vp.running(id); ok {
			vp.pacedPoll(ctx, g, p)
		}
		wait := pause.Next()
		if !p.eager.Load() && p.unrestricted() {
			if p.state.Load().verified {
				return
			}
			wait = idlePollInterval
		}
		if !loop.Sleep(ctx, wait) {
			return
		}
	}
}

// pollVoters queries all other voters once and acts on their reports.
func (vp *voterPoller) pollVoters(ctx context.Context, g *group.Group, p *rollbackGuard) {
	hint := vp.pollCandidate(ctx, g, p)
	ctx, cancel := context.WithTimeout(ctx, vp.tuning.HeartbeatTimeoutOf(g.ID())/2)
	defer cancel()
	v, initialized := loggedVoters(g)
	if v = v.latest(hint); !initialized && (v.index == 0 || !mayVote(g.Machine().Meta())) {
		p.state.Store(&guardState{uninitialized: true})
		return
	}
	v, got := vp.collectReports(ctx, g, p, v)
	vp.updateGuard(ctx, g, p, v, got)
	vp.campaignEarly(ctx, g, p, v, got)
}

// collectReports queries the voters, and those of any newer configuration that they report. It
// returns the newest configuration and the replies of its peers. It follows each reply at once,
// because a removed voter that hangs would otherwise use up the time for its successor.
func (vp *voterPoller) collectReports(ctx context.Context, g *group.Group, p *rollbackGuard, v voters) (voters, []report) {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	var got []report
	reports, returned := make(chan report), make(chan struct{})
	defer close(returned)
	pending := make(map[cluster.PeerID]bool) // false once the query has ended
	for {
		required := v.required(g.Peer())
		for _, peer := range required {
			if _, asked := pending[peer]; asked {
				continue
			}
			pending[peer] = true
			asking.Go(func() {
				r := vp.askEnd(ctx, g.ID(), peer)
				r.peer = peer
				select {
				case reports <- r:
				case <-returned:
				}
			})
		}
		if !slices.ContainsFunc(required, func(peer cluster.PeerID) bool { return pending[peer] }) {
			return v, slices.DeleteFunc(got, func(r report) bool { return !slices.Contains(required, r.peer) })
		}
		r := <-reports
		if pending[r.peer] = false; r.err == nil {
			got = append(got, r)
			p.noteReplies(v, g.Peer(), got)
			v = v.latest([]report{r})
			p.noteReplies(v, g.Peer(), got)
		}
	}
}

// noteReplies notes whether the voters that have answered form a quorum with this peer.
func (p *rollbackGuard) noteReplies(v voters, self cluster.PeerID, got []report) {
	s := *p.state.Load()
	q := group.Quorum{Voters: append(v.except(self), self)}
	if slices.Contains(v.peers, self) {
		q.Replacement = v.replacement
	}
	replied := func(peer cluster.PeerID) bool {
		return peer == self || slices.ContainsFunc(got, func(r report) bool { return r.peer == peer })
	}
	if !s.quorumReplied && q.FormedBy(replied) {
		s.quorumReplied = true
		p.state.Store(&s)
	}
}

// updateGuard derives the guard's next state from the reports.
func (vp *voterPoller) updateGuard(ctx context.Context, g *group.Group, p *rollbackGuard, v voters, got []report) {
	s := *p.state.Load()
	led := known(g) || slices.ContainsFunc(got, func(r report) bool { return r.led })
	others := v.required(g.Peer())
	s.uninitialized, s.missing = false, missingVoters(others, got)
	if len(s.missing) == 0 {
		latest, longest := summary(got)
		if latest > g.Term() && p.raiseTerm(ctx, g, latest, others) != nil {
			return
		}
		if !s.allReplied || longest.Before(s.longest) {
			s.longest = longest // any complete poll is valid; the lowest avoids chasing a leader
		}
		s.term = max(s.term, latest)
		s.allReplied = true
		end, ok := g.End()
		if !s.verified && ok && !end.Before(s.longest) {
			s.verified, s.alone = true, len(others) == 0
		}
		if led {
			p.since = time.Now() // the peer will catch up
		}
	}
	timeout := presumeAfter * vp.tuning.HeartbeatTimeoutOf(g.ID())
	if len(s.missing) == 0 {
		timeout = presumeLate * vp.tuning.HeartbeatTimeoutOf(g.ID())
	}
	if !s.verified && !s.presumed && s.quorumReplied && !p.suspected() && time.Since(p.since) >= timeout {
		s.presumed = true
		// Candidates never ask a nonvoter, so they would not learn its term, and it would depose
		// every leader.
		if !led && len(s.missing) > 0 && slices.Contains(v.peers, g.Peer()) {
			s.jumpTerm = forkTerm(g.Term(), got, time.Now())
			s.term = max(s.term, s.jumpTerm-1)
		}
	}
	// Publish the state first: Raft may campaign as soon as its term is raised.
	p.state.Store(&s)
	if s.jumpTerm > g.Term() {
		_ = p.raiseTerm(ctx, g, s.jumpTerm, others) // retried by the next poll
	}
	p.reached.Store(g.Term())
}

// missingVoters returns the voters that did not report the end of their log.
func missingVoters(others []cluster.PeerID, got []report) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(others), func(p cluster.PeerID) bool {
		return slices.ContainsFunc(got, func(r report) bool { return r.peer == p && r.tells })
	})
}

// campaignEarly starts an election after a restart without waiting for Raft's timeout. Among the
// peers with the most up-to-date log, the first in the configuration campaigns, because it
// is the preferred leader.
func (vp *voterPoller) campaignEarly(ctx context.Context, g *group.Group, p *rollbackGuard, v voters, got []report) {
	if !p.unrestricted() || !p.eager.Load() {
		return
	}
	if p.freed.IsZero() {
		p.freed = time.Now()
	}
	heartbeat := vp.tuning.HeartbeatTimeoutOf(g.ID())
	alone := len(v.peers) == 1
	if alone && !known(g) && v.peers[0] == g.Peer() {
		_ = g.Campaign() // on failure, Raft campaigns after its timeout
	}
	if known(g) || alone || !slices.Contains(v.peers, g.Peer()) || time.Since(p.freed) >= eagerFor*heartbeat {
		p.eager.Store(false)
		return
	}
	end, ok := g.End()
	if !ok || !v.shouldCampaign(g.Peer(), end, got) {
		return
	}
	latest, _ := summary(got)
	if !g.Follows() {
		latest = max(latest, g.Term()+1) // a candidate only reacts to a higher term
	}
	if p.raiseTerm(ctx, g, latest, v.except(g.Peer())) == nil {
		_ = g.Campaign() // will try again
	}
}

// shouldCampaign reports whether self is the preferred candidate and a quorum is able to vote.
func (v voters) shouldCampaign(self cluster.PeerID, end group.End, got []report) bool {
	can := 1
	for _, r := range got {
		switch {
		case r.led:
			return false
		case !slices.Contains(v.peers, r.peer):
		case end.Before(r.end):
			return false
		case r.eager && r.end == end && slices.Index(v.peers, r.peer) < slices.Index(v.peers, self):
			return false
		case r.free:
			can++
		}
	}
	return can > len(v.peers)/2
}

// raiseTerm advances the peer to at least the given term.
func (p *rollbackGuard) raiseTerm(ctx context.Context, g *group.Group, term uint64, others []cluster.PeerID) error {
	if term <= g.Term() {
		return nil
	}
	if err := p.facade.Load().RaiseTerm(ctx, term, others[0]); err != nil {
		return err
	}
	if g.Term() < term {
		return errRollbackCheck
	}
	return nil
}

// summary returns the highest term and the most up-to-date log end in the reports.
func summary(got []report) (latest uint64, longest group.End) {
	for _, r := range got {
		latest = max(latest, r.term)
		if longest.Before(r.end) {
			longest = r.end
		}
	}
	return latest, longest
}

// forkTerm returns a term that no other history of the group can have reached. It is based
// on the clock, so it exceeds earlier jumps: if a peer with an older history won an
// election, all other peers would diverge. A peer that sees that another has already jumped
// adopts its term, so peers that restart together mostly agree.
func forkTerm(term uint64, got []report, now time.Time) uint64 {
	if latest, _ := summary(got); latest >= term+forkTermGap/2 {
		return latest
	}
	return max(term+forkTermGap, uint64(now.Unix())*forkTermGap) + rand.Uint64N(forkTermGap)
}
