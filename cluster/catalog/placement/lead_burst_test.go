package placement

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// leadForAnHour starts a leader on b, with a as its home. It returns the number of transfers, and the seconds on each node.
func leadForAnHour(requests func(second int) asked) (transfers int, led map[cluster.NodeID]int) {
	now, here := time.Unix(1000, 0), cluster.NodeID("b")
	l, led := NewLeading(here, now, LeadTuning{}), map[cluster.NodeID]int{}
	for second := range 3600 {
		now = now.Add(LeadEvery)
		led[here]++
		if to, _, move := l.Look(now, requests(second), "a", abc); move {
			transfers, here, l = transfers+1, to, NewLeading(to, now, LeadTuning{})
		}
	}
	return transfers, led
}

// A load balancer sends each batch to another node, so for a moment most requests come from one.
func TestLeaderIgnoresBatchesThroughALoadBalancer(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for name, requests := range map[string]func(int) asked{
		"round robin": func(second int) asked {
			if second%3 != 0 {
				return nil
			}
			return asked{abc[second/3%3]: 100}
		},
		"random": func(int) asked {
			batches := asked{}
			for range 3 {
				batches[abc[random.IntN(3)]] += 25
			}
			return batches
		},
	} {
		if transfers, led := leadForAnHour(requests); transfers > 3 || led["a"] < 3400 {
			t.Errorf("%s: %d transfers, and these seconds as the leader: %v", name, transfers, led)
		}
	}
}

func TestLeaderFollowsBatchesThroughOneNode(t *testing.T) {
	for _, interval := range []int{1, 3, 30} {
		transfers, led := leadForAnHour(func(second int) asked {
			if second%interval != 0 {
				return nil
			}
			return asked{"c": 100}
		})
		if transfers > 2 || led["c"] < 3300 {
			t.Errorf("a batch every %d s: %d transfers, and these seconds as the leader: %v", interval, transfers, led)
		}
	}
}

func TestLeaderFollowsClientsDespiteBatchesElsewhere(t *testing.T) {
	transfers, led := leadForAnHour(func(second int) asked {
		if second%5 == 0 {
			return asked{"a": 100, "c": 100}
		}
		return asked{"c": 100}
	})
	if transfers != 1 || led["c"] < 3580 {
		t.Errorf("%d transfers, and these seconds as the leader: %v", transfers, led)
	}
}
