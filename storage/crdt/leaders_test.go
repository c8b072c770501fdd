package crdt

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// b is computed from its previous value, as by ADD on a number that is not a counter.
func TestUpdateOfARestoredRegionLogsWhatItReplaces(t *testing.T) {
	by := func(writer uint64) Rules { return Rules{Revised: true, Writer: writer} }
	disk := replayBy(t, by(1), State{}, "eu", 100, 1, setB)
	for name, c := range map[string]struct {
		lostWriter uint64
		lostOp     op
		leaders    uint64
		now        hlc.Timestamp
	}{
		"the same term":         {1, setB, 1, 900},
		"a later term":          {2, setB, 1, 900},
		"a put":                 {1, overwrite, 1, 900},
		"elections since":       {1, setB, 3, 900},
		"too many elections":    {1, setB, 3 * maxLeaders, 900},
		"the clock went back":   {1, setB, 1, 200},
		"an outdated clock too": {2, setB, 3, 200},
	} {
		lost, restored := replayBy(t, by(c.lostWriter), disk, "eu", 500, 501, c.lostOp), disk
		for i := range c.leaders {
			restored = replayBy(t, by(10+i), restored, "eu", c.now, 2, setB)
		}
		loser := lost
		if c.now < 500 {
			loser = restored
		}
		for _, pair := range [][2]*State{{&lost, &restored}, {&restored, &lost}} {
			_, losses, err := Join(pair[0], pair[1], Losses12)
			if err != nil || len(losses) != 1 || c.lostOp == setB && !losses[0].Item.Equal(loser.Item) || !slices.Contains(losses[0].Attributes, "b") {
				t.Errorf("%s: got %v (%v)", name, losses, err)
			}
		}
		joined := join(lost, restored)
		next := replayBy(t, by(99), joined, "eu", 0, 3, setB)
		if _, losses, _ := Join(&lost, &next, Losses12); c.leaders < maxLeaders && len(losses) > 0 {
			t.Errorf("%s: an update after the backfill loses %v", name, losses)
		}
	}
}

func TestNoWriteIsMissedWithoutARestore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		samples, history := randomRun(t, allOps, true, true)
		for _, a := range samples {
			for _, b := range samples {
				x, y := side{State: &a.State, metadata: must.Get(a.expand(nil))}, side{State: &b.State, metadata: must.Get(b.expand(nil))}
				if len(x.leaders) >= maxLeaders || len(y.leaders) >= maxLeaders {
					continue
				}
				x.findMissed(&y)
				for _, w := range history {
					if x.sawWrite(w.version) != a.sawWrite(w.version) {
						t.Fatalf("%v counts as missed, after %v", w, history)
					}
				}
			}
		}
	})
}

func TestLeadersAreBounded(t *testing.T) {
	var states []State
	s := State{}
	for writer := range uint64(5 * maxLeaders) {
		s = replayBy(t, Rules{Revised: true, Writer: ^writer}, s, "eu", 0, int64(writer), setB, setB)
		states = append(states, s)
	}
	if n := leaderBytes(s); n > 1+13*maxLeaders {
		t.Errorf("the leaders take %d bytes", n)
	}
	for _, earlier := range states[len(states)-maxLeaders:] {
		if joined, losses, err := Join(&earlier, &s, Losses12); err != nil || len(losses) > 0 || !sameState(joined, s) {
			t.Errorf("%s: got %s with losses %v (%v)", show(earlier), show(joined), losses, err)
		}
	}
}

// A join would list such a leader twice, and its result could not be read.
func TestLeaderWithoutATimeIsRefused(t *testing.T) {
	s := replayBy(t, Rules{Revised: true, Writer: 1}, State{}, "eu", 100, 1, setB)
	m := must.Get(s.decode(nil))
	m.leaders[0].last.Time = 0
	s.Metadata = m.encode()
	if joined, _, err := Join(&s, &s, Losses12); err == nil {
		t.Errorf("the join succeeds, and reading its result gives %v", joined.Check())
	}
}
