package host_test

import (
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// A nonvoter restarts while its group has no leader and a voter is down.
func TestRestartedNonvoterKeepsItsTerm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRegion(t, 4)
		r.start()
		r.create(r.birth(g1, 3))
		leader, nonvoter := r.leader(g1), r.nodes[3]
		peer := cluster.PeerID{Node: nonvoter.id, Replica: 4}
		if err := errors.Join(nonvoter.host.CreateEmpty(g1, peer), leader.group(g1).AddNonvoter(background, peer, 0)); err != nil {
			t.Fatal(err)
		}
		leader.mustPut(g1, "k", "before")
		r.same(g1, r.nodes...)
		followers := r.others(leader, nonvoter)
		nonvoter.stop()
		followers[0].stop()
		r.net.Cut(string(leader.id), string(followers[1].id))
		time.Sleep(10 * time.Second)
		nonvoter.start()
		time.Sleep(20 * time.Second)
		if own, voters := nonvoter.group(g1).Term(), leader.group(g1).Term(); own > voters {
			t.Fatalf("the nonvoter is in term %d, so it deposes every leader from term %d on", own, voters)
		}
		r.net.HealAll()
		r.leader(g1).mustPut(g1, "k", "after")
		r.same(g1, r.others(followers[0])...)
	})
}
