package host

import (
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// A later fork must have higher terms. Otherwise the older history could win an election,
// the peers of the newer one would diverge, and no leader would have a quorum.
func TestLaterHistoriesHaveLaterTerms(t *testing.T) {
	at := time.Date(2026, 12, 21, 8, 0, 0, 0, time.UTC)
	for range 1000 {
		first := forkTerm(5, nil, at)
		if second := forkTerm(5, nil, at.Add(2*time.Second)); second <= first {
			t.Fatalf("two seconds after a history of term %d one of term %d begins", first, second)
		}
	}
	if back := forkTerm(1<<50, nil, at); back < 1<<50+forkTermGap {
		t.Errorf("with a clock that went back, a history of term %d follows one of %d", back, 1<<50)
	}
}

func TestLatestVoters(t *testing.T) {
	named := func(node cluster.NodeID) []cluster.PeerID { return []cluster.PeerID{{Node: node, Replica: 1}} }
	own := voters{peers: named("own"), index: 10, end: group.End{Term: 2, Index: 20}}
	appliedOnly := func(applied uint64, end group.End) report {
		return report{end: end, voters: voters{peers: named("applied"), index: applied, end: end}}
	}
	current := func(applied uint64, end group.End) report {
		r := appliedOnly(applied, end)
		r.logged = voters{peers: named("logged"), index: applied, end: end}
		return r
	}
	for name, tt := range map[string]struct {
		got  report
		want cluster.NodeID
	}{
		"a longer log":                       {current(10, group.End{Term: 2, Index: 21}), "logged"},
		"the same log, applied further":      {current(15, own.end), "logged"},
		"a shorter log of a later term":      {current(5, group.End{Term: 3, Index: 15}), "logged"},
		"a longer log of an earlier term":    {current(10, group.End{Term: 1, Index: 30}), "own"},
		"an unreadable log that is ahead":    {appliedOnly(25, group.End{Term: 2, Index: 30}), "applied"},
		"an unreadable log without a change": {appliedOnly(10, group.End{Term: 2, Index: 30}), "own"},
	} {
		if got := own.latest([]report{tt.got}); !slices.Equal(got.peers, named(tt.want)) {
			t.Errorf("%s: got %v, want %s", name, got.peers, tt.want)
		}
	}
}
