package traffic

import (
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

var errLag = errors.New("lagging")

func repeat(s *state, rounds int, o observation) *state {
	o.uptime = time.Minute
	for range rounds {
		s.advance(o)
	}
	return s
}

func running() *state { return repeat(new(state), 1, observation{}) }

func TestCheck(t *testing.T) {
	healthy := []report{{Available: true, Ready: true, InService: time.Hour}}
	for name, c := range map[string]struct {
		from   *state
		rounds int
		seen   observation
		passes bool
	}{
		"own fault":            {running(), 3, observation{lost: counts{1, 0}, others: healthy}, false},
		"brief fault":          {running(), 2, observation{lost: counts{1, 0}, others: healthy}, true},
		"elections":            {running(), 99, observation{notReady: errLag, unconfirmed: counts{5, 5}, others: healthy}, true},
		"better node drains":   {running(), 99, observation{lost: counts{1, 0}, others: []report{{Ready: true}}}, true},
		"minority":             {running(), 3, observation{catalogLost: true, absent: make([]cluster.NodeID, 2)}, false},
		"minority has catalog": {running(), 99, observation{absent: make([]cluster.NodeID, 3), others: healthy}, true},
		"catching up":          {repeat(running(), 3, observation{catalogLost: true, absent: make([]cluster.NodeID, 2)}), 99, observation{notReady: errLag, others: healthy}, false},
		"all catching up":      {repeat(running(), 3, observation{catalogLost: true, absent: make([]cluster.NodeID, 2)}), 1, observation{notReady: errLag, others: []report{{}}}, true},
		"split brain":          {running(), 1, observation{broken: errLag}, false},
		"rolling restart":      {new(state), 99, observation{notReady: errLag, others: healthy}, false},
		"cold start":           {new(state), 5, observation{notReady: errLag, others: []report{{Available: true, InService: time.Second}}}, true},
	} {
		if err := repeat(c.from, c.rounds, c.seen).check(true); (err == nil) != c.passes {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestComparisonNeverFailsAllNodes(t *testing.T) {
	for combination := range 9 * 9 * 9 {
		var all []report
		for rest := combination; len(all) < 3; rest /= 9 {
			all = append(all, report{Available: true, Unconfirmed: counts{rest % 3, rest / 3 % 3}})
		}
		passes := false
		for _, r := range all {
			passes = passes || repeat(running(), 9, observation{lost: r.Unconfirmed, others: all}).check(true) == nil
		}
		if !passes {
			t.Fatalf("no node passes: %+v", all)
		}
	}
}

func TestNodeThatCannotReadTheIdentityStore(t *testing.T) {
	reader := []report{{Available: true, StoreRead: true}}
	for name, c := range map[string]struct {
		from   *state
		rounds int
		others []report
		passes bool
	}{
		"another node can":          {running(), confirmRounds, reader, false},
		"for a moment":              {running(), confirmRounds - 1, reader, true},
		"since it started":          {new(state), 1, reader, false},
		"the only node":             {running(), confirmRounds, nil, false},
		"no node can":               {running(), confirmRounds, []report{{Available: true}}, true},
		"the other reaches less":    {running(), confirmRounds, []report{{Available: true, StoreRead: true, Unconfirmed: counts{Regional: 1}}}, true},
		"the other is not in place": {running(), confirmRounds, []report{{StoreRead: true}}, true},
	} {
		s := repeat(c.from, c.rounds, observation{storeUnread: true, others: c.others})
		if err := s.check(true); (err == nil) != c.passes || s.report().StoreRead {
			t.Errorf("%s: %v", name, err)
		}
		if err := repeat(s, 1, observation{others: c.others}).check(true); err != nil {
			t.Errorf("%s, after a read: %v", name, err)
		}
	}
}
