package host_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// maxRecoveryDelay is how long writes may still block after a link recovers.
const maxRecoveryDelay = 500 * time.Millisecond

// startThreePeers starts a group of three and returns its leader and followers.
func startThreePeers(t *testing.T) (r *region, leader *node, others []*node) {
	r = newRegion(t, 3)
	r.start()
	r.create(r.birth(g1, 3))
	leader = r.leader(g1)
	time.Sleep(3 * time.Second)
	return r, leader, r.others(leader)
}

// A brief partition or connection reset blocks writes for little longer than it lasts.
func TestWritesResumeAfterBriefOutage(t *testing.T) {
	for name, blink := range map[string]struct {
		cut     time.Duration
		oneDown bool
		silent  bool // connections survive the outage
	}{
		"reset":                   {},
		"reset with a node down":  {oneDown: true},
		"cut for 300 ms":          {cut: 300 * time.Millisecond},
		"cut with a node down":    {cut: 300 * time.Millisecond, oneDown: true},
		"cut for almost too long": {cut: 900 * time.Millisecond},
		"silence":                 {cut: 900 * time.Millisecond, silent: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, leader, others := startThreePeers(t)
				if blink.oneDown {
					others[1].stop()
				}
				for round := range 8 {
					leader.mustPut(g1, "k", "before")
					if blink.silent {
						r.net.Cut(string(leader.id), string(others[0].id))
						r.net.Cut(string(leader.id), string(others[1].id))
					} else {
						r.cutOff(leader)
					}
					time.AfterFunc(blink.cut, r.net.HealAll)
					begun := time.Now()
					leader.mustPut(g1, "k", fmt.Sprint(round))
					if took := time.Since(begun) - blink.cut; took > maxRecoveryDelay {
						t.Errorf("round %d: the next write took %v after the link was back", round, took)
					}
					// Vary the phase relative to Raft's timers.
					time.Sleep(3*time.Second + time.Duration(round)*170*time.Millisecond)
				}
			})
		})
	}
}

// A follower catches up quickly after an outage of any length, so the other follower can
// stop right away, as in a rolling restart.
func TestFollowerCatchesUpQuickly(t *testing.T) {
	for _, away := range []time.Duration{2 * time.Second, 10 * time.Second, time.Minute} {
		t.Run(fmt.Sprint(away), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				_, leader, others := startThreePeers(t)
				others[0].stop()
				for begun := time.Now(); time.Since(begun) < away; time.Sleep(50 * time.Millisecond) {
					leader.mustPut(g1, "k", "meanwhile")
				}
				others[0].start()
				time.Sleep(maxRecoveryDelay)
				others[1].stop()
				begun := time.Now()
				leader.mustPut(g1, "k", "after")
				if took := time.Since(begun); took > maxRecoveryDelay {
					t.Errorf("the next write took %v", took)
				}
			})
		})
	}
}

// A leader stops retrying when its term or the follower's membership ends, even if the
// follower becomes reachable again.
func TestRetriesEndWithTermOrMembership(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRegion(t, 3)
		var mu sync.Mutex
		appends := map[cluster.NodeID]int{} // by sender
		r.tap = func(m transport.Message) transport.Verdict {
			mu.Lock()
			defer mu.Unlock()
			if !m.Reply && (m.Method == transport.RaftAppend || m.Method == transport.RaftIdle) {
				appends[m.From]++
			}
			return transport.Verdict{}
		}
		sent := func(n *node) int {
			mu.Lock()
			defer mu.Unlock()
			return appends[n.id]
		}
		r.start()
		b := r.birth(g1, 3)
		r.create(b)
		leader := r.leader(g1)
		time.Sleep(3 * time.Second)

		r.cutOff(leader)
		next := r.leader(g1, leader)
		next.mustPut(g1, "k", "v")
		time.Sleep(10 * time.Second)
		before := sent(leader)
		r.net.HealAll()
		time.Sleep(10 * time.Second)
		if n := sent(leader) - before; n != 0 {
			t.Errorf("a leader that was deposed has sent %d requests since it is back", n)
		}

		leader = r.leader(g1)
		others := r.others(leader)
		for _, gone := range others {
			gone.stop()
			time.Sleep(500 * time.Millisecond)
			g := leader.group(g1)
			for _, peer := range b.Peers {
				if peer.Node != gone.id {
					continue
				}
				if err := g.RemovePeer(background, peer, g.Machine().Meta().ConfigIndex); err != nil {
					t.Fatal(err)
				}
			}
		}
		time.Sleep(time.Second)
		before = sent(leader)
		for _, gone := range others {
			gone.start()
		}
		time.Sleep(10 * time.Second)
		if n := sent(leader) - before; n != 0 {
			t.Errorf("peers that were removed have been sent %d requests since they are back", n)
		}
	})
}
