package host

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

func TestRollbackGuardRefusals(t *testing.T) {
	vote := func(term, lastTerm, lastIndex uint64) any {
		return &raft.RequestVoteRequest{Term: term, LastLogTerm: lastTerm, LastLogIndex: lastIndex}
	}
	prevote := &raft.RequestPreVoteRequest{Term: 9, LastLogTerm: 5, LastLogIndex: 70}
	entries, now := &raft.AppendEntriesRequest{Term: 9}, &raft.TimeoutNowRequest{}
	polled := guardState{quorumReplied: true, allReplied: true, longest: group.End{Term: 5, Index: 70}, term: 8}
	caughtUp, presumed := polled, guardState{quorumReplied: true, presumed: true}
	caughtUp.verified = true
	for _, tt := range []struct {
		name     string
		standing guardState
		doubt    bool
		request  any
		own      bool
		takes    bool
	}{
		{"a vote at first", guardState{}, false, vote(9, 5, 70), false, false},
		{"entries at first", guardState{}, false, entries, false, false},
		{"entries once a quorum has nothing to say", guardState{quorumReplied: true}, false, entries, false, true},
		{"entries once it knows better", guardState{quorumReplied: true}, true, entries, false, false},
		{"entries when all have answered", polled, true, entries, false, true},
		{"a vote for the longest log", polled, true, vote(9, 5, 70), false, true},
		{"a pre-vote for the longest log", polled, true, prevote, false, true},
		{"a vote for a shorter one", polled, true, vote(9, 5, 69), false, false},
		{"a vote for one of an earlier term", polled, true, vote(9, 4, 99), false, false},
		{"a vote in a term in which it may have voted", polled, true, vote(8, 5, 70), false, false},
		{"its own candidacy", polled, false, vote(9, 5, 70), true, false},
		{"to be told to campaign", polled, false, now, false, false},
		{"its own candidacy with all that the others have", caughtUp, true, vote(9, 5, 70), true, true},
		{"any vote with all that the others have", caughtUp, true, vote(9, 4, 1), false, true}, // raft refuses it
		{"a term in which it may have voted, for ever", caughtUp, true, vote(8, 9, 99), false, false},
		{"a vote if it presumes", presumed, false, vote(2, 1, 1), false, true},
		{"a vote if somebody knows better", presumed, true, vote(2, 1, 1), false, false},
	} {
		p := newRollbackGuard(func() bool { return tt.doubt })
		p.state.Store(&tt.standing)
		if err := p.refuses(tt.request, tt.own); (err == nil) != tt.takes {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

// A vote request for an old term must reach Raft, whose rejection tells the candidate the
// current term.
func TestCandidatesHearOfLaterTerms(t *testing.T) {
	p := newRollbackGuard(func() bool { return true })
	p.state.Store(&guardState{quorumReplied: true, term: 69, jumpTerm: 70})
	vote := &raft.RequestVoteRequest{Term: 9}
	if p.refuses(vote, false) == nil {
		t.Error("raft may vote before it has come to its term")
	}
	p.reached.Store(70)
	if err := p.refuses(vote, false); err != nil {
		t.Errorf("the candidate hears nothing: %v", err)
	}
	if p.refuses(vote, true) == nil {
		t.Error("the peer campaigns in an earlier term")
	}
}

func TestDivergedPeer(t *testing.T) {
	p := newVerifiedGuard(func() bool { return false })
	entries := &raft.AppendEntriesRequest{Term: 9, PrevLogEntry: 3}
	heartbeat := &raft.AppendEntriesRequest{Term: 9}
	vote := &raft.RequestVoteRequest{Term: 9}
	for _, tt := range []struct {
		stage           uint32
		request         any
		takes, startsIt bool
	}{
		{notDiverged, entries, true, false}, {notDiverged, vote, true, false},
		{diverged, entries, false, false}, {diverged, vote, false, false},
		{awaitingSnapshot, entries, false, true}, {awaitingSnapshot, heartbeat, false, false}, {awaitingSnapshot, vote, false, false},
	} {
		p.stage.Store(tt.stage)
		err := p.refuses(tt.request, false)
		if (err == nil) != tt.takes || (err == transport.ErrStartOver) != tt.startsIt {
			t.Errorf("stage %d, %T: %v", tt.stage, tt.request, err)
		}
	}
}

func TestWhoCampaignsAfterAStart(t *testing.T) {
	peer := func(node string) cluster.PeerID { return cluster.PeerID{Node: cluster.NodeID(node), Replica: 1} }
	v := voters{peers: []cluster.PeerID{peer("b"), peer("a"), peer("c")}}
	end := group.End{Term: 3, Index: 30}
	free := func(node string, last uint64) report {
		return report{peer: peer(node), free: true, eager: true, end: group.End{Term: 3, Index: last}}
	}
	led, bound := free("b", 30), free("b", 20)
	led.led = true
	bound.free = false
	for _, tt := range []struct {
		name string
		self string
		got  []report
		want bool
	}{
		{"the first of equals", "b", []report{free("a", 30), free("c", 30)}, true},
		{"another of equals", "a", []report{free("b", 30), free("c", 30)}, false},
		{"the longest log", "c", []report{free("b", 29), free("a", 20)}, true},
		{"a shorter log", "b", []report{free("a", 31), free("c", 20)}, false},
		{"there is a leader", "c", []report{led}, false},
		{"nobody can vote", "c", []report{bound}, false},
		{"nobody answers", "b", nil, false},
	} {
		if got := v.shouldCampaign(peer(tt.self), end, tt.got); got != tt.want {
			t.Errorf("%s campaigns: %t", tt.name, got)
		}
	}
}

func FuzzDecodeReport(f *testing.F) {
	f.Add([]byte{2, 5, 9, 9, 3, 5, 9, 10, 1, 3, 'a', '/', '1'})
	f.Add([]byte{2, 5, 9, 9})
	f.Fuzz(func(t *testing.T, b []byte) {
		r := decodeReport(cluster.PeerID{Node: "a", Replica: 1}, b)
		if r.err == nil && len(r.voters.peers) > len(b) {
			t.Errorf("%d voters in %d bytes", len(r.voters.peers), len(b))
		}
	})
}
