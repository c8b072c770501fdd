package host_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// createGroups creates groups on three nodes. Their IDs follow the catalog's.
func (r *region) createGroups(count int) {
	for i := range count {
		r.create(r.birth(cluster.CatalogGroup+1+cluster.GroupID(i), 3))
	}
}

// awaitLeaders fails unless the nodes lead so many groups within the limit.
func (r *region) awaitLeaders(count int, limit time.Duration, nodes ...*node) {
	r.t.Helper()
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		led := map[cluster.GroupID]bool{}
		for _, n := range nodes {
			for _, g := range n.host.Groups() {
				if g.IsLeader() {
					led[g.ID()] = true
				}
			}
		}
		if len(led) == count {
			r.t.Logf("all groups have a leader after %v", time.Since(begun))
			return
		}
		if time.Since(begun) > limit {
			r.t.Fatalf("%d of %d groups have a leader after %v", len(led), count, limit)
		}
	}
}

// Each node serves five vote requests a second, in order, even if their senders have given up.
func TestElectionsSucceedOnOverloadedNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const groups, serviceTime = 20, 200 * time.Millisecond
		var mu sync.Mutex
		backlog := map[cluster.NodeID]time.Time{}
		r := newRegion(t, 3)
		r.tap = func(m transport.Message) transport.Verdict {
			if m.Reply || m.Method != transport.RaftPreVote && m.Method != transport.RaftVote {
				return transport.Verdict{}
			}
			mu.Lock()
			defer mu.Unlock()
			delay := max(0, time.Until(backlog[m.To])) + serviceTime
			backlog[m.To] = time.Now().Add(delay)
			return transport.Verdict{Delay: delay}
		}
		r.start()
		r.createGroups(groups)
		r.awaitLeaders(groups, 5*time.Minute, r.nodes...)
	})
}

// After 90 s of failed elections, the backoff is longer than the limit.
func TestElectionBackoffEndsWithTheOutage(t *testing.T) {
	const groups, limit = 8, 15 * time.Second
	for name, heal := range map[string]func(r *region, dropVotes *atomic.Bool){
		"unreachable nodes return": func(r *region, _ *atomic.Bool) {
			r.net.Cut("n1", "n2")
			r.net.Cut("n1", "n3")
			r.net.Cut("n2", "n3")
			time.Sleep(90 * time.Second)
			r.net.HealAll()
		},
		"a leader was heard": func(r *region, dropVotes *atomic.Bool) {
			dropVotes.Store(true)
			time.Sleep(90 * time.Second)
			dropVotes.Store(false)
			r.awaitLeaders(groups, 3*time.Minute, r.nodes...)
			time.Sleep(time.Second)
			r.nodes[0].stop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newRegion(t, 3)
				var dropVotes atomic.Bool
				r.tap = func(m transport.Message) transport.Verdict {
					return transport.Verdict{Drop: m.Method == transport.RaftPreVote && dropVotes.Load()}
				}
				r.start()
				r.createGroups(groups)
				heal(r, &dropVotes)
				r.awaitLeaders(groups, limit, r.nodes...)
			})
		})
	}
}
