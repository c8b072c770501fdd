package host

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/group"
)

// How probations end: see probation.go.

const (
	// Surveys follow each other so soon at first, then up to lastSurvey, and at leisure
	// while the peer presumes and nothing waits for it.
	firstSurvey   = 5 * time.Millisecond
	lastSurvey    = 250 * time.Millisecond
	leisureSurvey = 10 * time.Second
	// presumeAfter is how many heartbeat timeouts a peer waits for voters that do not
	// answer before it presumes, and presumeLate how many for a leader if all do: whoever
	// has the longest log may be unable to lead.
	presumeAfter = 1
	presumeLate  = 10
	// eagerFor is how many heartbeat timeouts a peer that is free helps to elect a leader.
	eagerFor = 2
	// farTerm is how far apart the terms of two histories are, at least.
	farTerm = 1 << 16
)

// probe surveys the other voters of a peer until that is sure.
func (h *Host) probe(ctx context.Context, id cluster.GroupID, p *probation) {
	for pause := firstSurvey; h.probations.of(id) == p; pause = min(2*pause, lastSurvey) {
		if g, ok := h.Group(id); ok {
			h.survey(ctx, g, p)
		}
		wait := pause
		if !p.eager.Load() && p.free() {
			if p.standing.Load().sure {
				return
			}
			wait = leisureSurvey
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return
		}
	}
}

// survey asks all other voters of a peer once, and draws the conclusions.
func (h *Host) survey(ctx context.Context, g *group.Group, p *probation) {
	hint := h.askCandidate(ctx, g, p)
	ctx, cancel := context.WithTimeout(ctx, h.opts.Tuning.HeartbeatTimeoutOf(g.ID())/2)
	defer cancel()
	v, ok := votersOf(g)
	if !ok {
		p.standing.Store(&standing{blank: true})
		return
	}
	v = v.latest(hint)
	got := h.ask(ctx, g, p, v)
	for newer := v.latest(got); newer.index > v.index; newer = v.latest(got) {
		v = newer
		got = h.ask(ctx, g, p, v)
	}
	h.conclude(ctx, g, p, v, got)
	h.elect(ctx, g, p, v, got)
}

// ask collects what the other voters report.
func (h *Host) ask(ctx context.Context, g *group.Group, p *probation, v voters) []report {
	others := v.but(g.Peer())
	reports := make(chan report, len(others))
	for _, peer := range others {
		go func() { reports <- h.askEnd(ctx, g.ID(), peer) }()
	}
	var got []report
	for range others {
		if r := <-reports; r.err == nil {
			got = append(got, r)
			p.noteHeard(len(got), len(others))
		}
	}
	return got
}

// noteHeard notes how many of the other voters have answered.
func (p *probation) noteHeard(answered, others int) {
	s := *p.standing.Load()
	if !s.heard && answered+1 > (others+1)/2 {
		s.heard = true
		p.standing.Store(&s)
	}
}

// conclude draws the conclusions from what other voters have answered.
func (h *Host) conclude(ctx context.Context, g *group.Group, p *probation, v voters, got []report) {
	s := *p.standing.Load()
	led := known(g) || slices.ContainsFunc(got, func(r report) bool { return r.led })
	others := v.but(g.Peer())
	s.blank, s.missing = false, silent(others, got)
	if len(s.missing) == 0 {
		latest, longest := summary(got)
		if latest > g.Term() && p.raise(ctx, g, latest, others) != nil {
			return
		}
		if !s.surveyed || longest.Before(s.longest) {
			s.longest = longest // each survey is good, and the peer must not run after a leader
		}
		s.term = max(s.term, latest)
		s.surveyed = true
		end, ok := g.End()
		s.sure = s.sure || ok && !end.Before(s.longest)
		if led {
			p.since = time.Now() // the peer will catch up
		}
	}
	patience := presumeAfter * h.opts.Tuning.HeartbeatTimeoutOf(g.ID())
	if len(s.missing) == 0 {
		patience = presumeLate * h.opts.Tuning.HeartbeatTimeoutOf(g.ID())
	}
	if !s.sure && !s.presumed && s.heard && !p.doubtful() && time.Since(p.since) >= patience {
		s.presumed = true
		if !led && len(s.missing) > 0 {
			s.far = farFrom(g.Term(), got, time.Now())
			s.term = max(s.term, s.far-1)
		}
	}
	// Raft may campaign as soon as it is there, so the standing comes first.
	p.standing.Store(&s)
	if s.far > g.Term() {
		_ = p.raise(ctx, g, s.far, others) // or with the next survey
	}
	p.reached.Store(g.Term())
}

// silent is those that have not said where their logs end.
func silent(others []cluster.PeerID, got []report) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(others), func(p cluster.PeerID) bool {
		return slices.ContainsFunc(got, func(r report) bool { return r.peer == p && r.tells })
	})
}

// elect has the peer campaign at once if it is the one to do so after a start: raft
// would wait until a leader has been missed for long enough. Of those whose logs end
// last it is the first of the configuration, which is where the group was to be led.
func (h *Host) elect(ctx context.Context, g *group.Group, p *probation, v voters, got []report) {
	if !p.free() || !p.eager.Load() {
		return
	}
	if p.freed.IsZero() {
		p.freed = time.Now()
	}
	heartbeat := h.opts.Tuning.HeartbeatTimeoutOf(g.ID())
	alone := len(v.peers) == 1
	if alone && !known(g) && v.peers[0] == g.Peer() {
		_ = g.Campaign() // or raft does, a little later
	}
	if known(g) || alone || !slices.Contains(v.peers, g.Peer()) || time.Since(p.freed) >= eagerFor*heartbeat {
		p.eager.Store(false)
		return
	}
	end, ok := g.End()
	if !ok || !v.elects(g.Peer(), end, got) {
		return
	}
	latest, _ := summary(got)
	if !g.Follows() {
		latest = max(latest, g.Term()+1) // one that campaigns already listens to later terms only
	}
	if p.raise(ctx, g, latest, v.but(g.Peer())) == nil {
		_ = g.Campaign() // will try again
	}
}

// elects reports whether a peer whose log ends there is the one to campaign, and others
// that are a quorum with it can vote.
func (v voters) elects(self cluster.PeerID, end group.End, got []report) bool {
	can := 1
	for _, r := range got {
		switch {
		case r.led || end.Before(r.end):
			return false
		case r.eager && r.end == end && slices.Index(v.peers, r.peer) < slices.Index(v.peers, self):
			return false
		case r.free:
			can++
		}
	}
	return can > len(v.peers)/2
}

// raise brings the peer to a later term.
func (p *probation) raise(ctx context.Context, g *group.Group, term uint64, others []cluster.PeerID) error {
	if term <= g.Term() {
		return nil
	}
	if err := p.facade.Load().RaiseTerm(ctx, term, others[0]); err != nil {
		return err
	}
	if g.Term() < term {
		return errProbation
	}
	return nil
}

// summary is the latest term of other voters, and where the longest of their logs ends.
func summary(got []report) (latest uint64, longest group.End) {
	for _, r := range got {
		latest = max(latest, r.term)
		if longest.Before(r.end) {
			longest = r.end
		}
	}
	return latest, longest
}

// farFrom is a term that no other history of the group can have come to. It is later than
// those that others went to before, as it goes by the time: whoever comes with an older
// history must not win an election, or all peers would hold what the group has lost. Peers
// that presume together agree on it, more or less: whoever sees that another has gone far
// already follows.
func farFrom(term uint64, got []report, now time.Time) uint64 {
	if latest, _ := summary(got); latest >= term+farTerm/2 {
		return latest
	}
	return max(term+farTerm, uint64(now.Unix())*farTerm) + rand.Uint64N(farTerm)
}

// voters are those by the configuration with an index, in its order.
type voters struct {
	index uint64
	peers []cluster.PeerID
}

// votersOf is the voters as a peer itself knows them, and false if it has no
// configuration yet.
func votersOf(g *group.Group) (voters, bool) {
	c, err := g.Configuration()
	if err != nil || c.Index == 0 {
		return voters{}, false
	}
	members, err := g.Members() // the newest counts for quorums, committed or not
	if err != nil {
		return voters{}, false
	}
	v := voters{index: c.Index}
	for _, m := range members {
		if m.Voter {
			v.peers = append(v.peers, m.Peer)
		}
	}
	return v, true
}

// latest is the voters by the newest configuration that anybody knows: a peer that was
// put back may have missed that others have come.
func (v voters) latest(got []report) voters {
	for _, r := range got {
		if r.voters.index > v.index {
			v = r.voters
		}
	}
	return v
}

func (v voters) but(self cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(v.peers), func(p cluster.PeerID) bool { return p == self })
}
