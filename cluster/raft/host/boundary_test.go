package host_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// Which messages of an AppendEntries exchange are lost.
const requests, responses = false, true

// lossyRegion starts a region. While drop is set, requests with entries, or the
// responses to them, are lost.
func lossyRegion(t *testing.T, nodes int, lost bool) (r *region, drop *atomic.Bool) {
	r, drop = newRegion(t, nodes), new(atomic.Bool)
	r.tap = func(m transport.Message) transport.Verdict {
		return transport.Verdict{Drop: drop.Load() && m.Reply == lost && m.Method == transport.RaftAppend}
	}
	// Without latency, a replication loop would stop virtual time and hang the test.
	for _, a := range r.nodes {
		for _, b := range r.others(a) {
			r.net.SetDelay(string(a.id), string(b.id), 20*time.Millisecond, 0)
		}
	}
	r.start()
	return r, drop
}

// The first entry after a new peer's snapshot is its promotion, which cannot commit
// without it because the voter it replaces is dead.
// The peer stores the entry and its response is lost.
func TestLostResponseAfterSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, drop := lossyRegion(t, 4, responses)
		r.create(r.birth(g1, 3))
		dead := r.others(r.leader(g1))[0]
		dead.stop()
		leader, target := r.leader(g1).group(g1), r.nodes[3]
		peer := cluster.PeerID{Node: target.id, Replica: 4}
		if err := target.host.CreateEmpty(g1, peer); err != nil {
			t.Fatal(err)
		}
		if err := leader.AddNonvoter(background, peer, 0); err != nil {
			t.Fatal(err)
		}
		awaitDiskCheck()
		snapshot := target.group(g1).Machine().Meta().AppliedIndex
		log, _ := target.log.Lookup(g1)
		if first, err := log.FirstIndex(); err != nil || first != 0 || snapshot != leader.LastIndex() {
			t.Fatalf("want an empty log after a snapshot at %d: applied %d, first index %d, %v", leader.LastIndex(), snapshot, first, err)
		}

		drop.Store(true)
		ctx, cancel := context.WithTimeout(background, time.Minute)
		defer cancel()
		promoted := make(chan error, 1)
		go func() { promoted <- leader.AddVoter(ctx, peer, 0) }()
		r.eventually("the peer stores its promotion", func() bool { return target.group(g1).LastIndex() > snapshot })
		drop.Store(false)
		if err := <-promoted; err != nil {
			t.Fatalf("the promotion did not commit: %v", err)
		}
		r.leader(g1).mustPut(g1, "k", "v")
		r.same(g1, r.others(dead)...)
	})
}

// A new group starts from a snapshot, too.
func TestLostResponseAfterBootstrap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, drop := lossyRegion(t, 3, responses)
		drop.Store(true)
		r.create(r.birth(g1, 3))
		for _, n := range r.nodes {
			g := n.group(g1)
			r.eventually("the peer stores the first entry", func() bool { return g.LastIndex() > g.Machine().Meta().AppliedIndex })
		}
		drop.Store(false)
		r.leader(g1).mustPut(g1, "k", "v")
		r.same(g1, r.nodes...)
	})
}

// The first leader's entries reach nobody. The second leader must replace them, directly
// after the snapshot, and has no quorum without the first.
func TestReplaceFirstEntryAfterSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r, drop := lossyRegion(t, 3, requests)
		drop.Store(true)
		r.create(r.birth(g1, 3))
		elected := func(but ...*node) (leader *node) {
			r.eventually("a leader appends an entry", func() bool {
				for _, leader = range r.others(but...) {
					if g := leader.group(g1); g.LastIndex() > g.Machine().Meta().AppliedIndex {
						return true
					}
				}
				return false
			})
			return leader
		}
		first := elected()
		r.cutOff(first)
		second := elected(first)
		r.net.HealAll()
		r.others(first, second)[0].stop()
		drop.Store(false)
		r.leader(g1).mustPut(g1, "k", "v")
		r.same(g1, first, second)
	})
}

func TestPeerThatIsAddedAgainGetsItsSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRegion(t, 4)
		r.start()
		r.create(r.birth(g1, 3))
		leader, target := r.leader(g1).group(g1), r.nodes[3]
		peer := cluster.PeerID{Node: target.id, Replica: 4}
		for _, change := range []func(context.Context, cluster.PeerID, uint64) error{leader.AddNonvoter, leader.RemovePeer, leader.AddNonvoter} {
			if err := change(background, peer, 0); err != nil {
				t.Fatal(err)
			}
		}
		if err := target.host.CreateEmpty(g1, peer); err != nil {
			t.Fatal(err)
		}
		r.leader(g1).mustPut(g1, "k", "v")
		r.same(g1, r.nodes...)
	})
}
