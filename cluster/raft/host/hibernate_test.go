package host_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/command"
)

// All times in this file are virtual.
const hibernateAfter = 4 * time.Second

var heartbeatTimeout = group.Tuning{}.HeartbeatTimeoutOf(g1)

// hibernatingRegion is a region whose group g1 holds one item.
type hibernatingRegion struct {
	*region
	raftMessages, idleHeartbeats atomic.Int64
	// stall delays the next proposal just before it reaches Raft.
	stall atomic.Int64
}

func newHibernatingRegion(t *testing.T, nodes, voters int, tuning group.Tuning) *hibernatingRegion {
	r := &hibernatingRegion{region: newRegion(t, nodes)}
	r.tuning = tuning
	r.configure = func(o *host.Options) {
		var stalled atomic.Int64
		// A proposer asks for the time, and later for the cluster version to encode its entry.
		o.Now = func() (time.Time, error) {
			stalled.Store(r.stall.Swap(0))
			return time.Now(), nil
		}
		o.Level = func() command.ClusterVersion {
			time.Sleep(time.Duration(stalled.Swap(0)))
			return command.NewestVersion
		}
	}
	r.tap = func(m transport.Message) transport.Verdict {
		switch m.Method {
		case transport.RaftAppend, transport.RaftIdle, transport.RaftVote:
			r.raftMessages.Add(1)
		case transport.IdleHeartbeat:
			r.idleHeartbeats.Add(1)
		}
		return transport.Verdict{}
	}
	r.start()
	r.create(r.birth(g1, voters))
	r.leader(g1).mustPut(g1, "k", "1")
	return r
}

// asleep waits until g1 has hibernated for longer than any of Raft's timeouts, and returns its leader.
func (r *hibernatingRegion) asleep(but ...*node) *node {
	r.t.Helper()
	leader := r.leader(g1, but...)
	sent, since := r.raftMessages.Load(), time.Now()
	r.eventually("the group hibernates and sends no Raft messages", func() bool {
		if now := r.raftMessages.Load(); now != sent || !leader.group(g1).Hibernating() {
			sent, since = now, time.Now()
		}
		return time.Since(since) > 12*time.Second && leader.host.Hibernation().Groups == 1
	})
	return leader
}

func TestHibernatingGroupServesReadsAndWakesWithoutElection(t *testing.T) {
	for name, c := range map[string]struct {
		voters      int
		crossRegion bool
	}{"one voter": {1, false}, "three voters": {3, false}, "across regions": {3, true}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newHibernatingRegion(t, c.voters, c.voters, group.Tuning{HibernateAfter: hibernateAfter, CrossRegion: c.crossRegion})
				term := r.leader(g1).group(g1).Term()
				for round := range uint64(3) {
					leader := r.asleep()
					for _, n := range r.nodes {
						if peer, _ := n.group(g1).Leader(); peer.Node != leader.id || !n.group(g1).Fresh(time.Second) {
							t.Fatalf("node %s has leader %v or is stale", n.id, peer)
						}
					}
					if err := leader.confirm(g1); err != nil || !leader.group(g1).Hibernating() {
						t.Fatalf("a consistent read failed or woke the group: %v", err)
					}
					begun := time.Now()
					leader.mustPut(g1, "k", "2")
					if took := time.Since(begun); took > 100*time.Millisecond {
						t.Errorf("the first write waited for %v", took)
					}
					time.Sleep(hibernateAfter - time.Second)
					if got, want := leader.host.Hibernation(), (host.Hibernation{Wakeups: round + 1}); got != want {
						t.Errorf("got %+v, want %+v", got, want)
					}
				}
				r.same(g1, r.nodes...)
				if now := r.leader(g1).group(g1).Term(); now != term {
					t.Errorf("the term went from %d to %d", term, now)
				}
			})
		})
	}
}

func TestStalledProposalKeepsTheLeaderAwake(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newHibernatingRegion(t, 3, 3, group.Tuning{HibernateAfter: hibernateAfter})
		leader := r.leader(g1)
		r.stall.Store(int64(2 * hibernateAfter))
		done := make(chan error, 1)
		go func() { done <- leader.put(g1, "k", "2") }()
		select {
		case err := <-done:
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(time.Minute):
			t.Fatal("the write waits for a paused leader")
		}
	})
}

func TestRestartKeepsTheIdleTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const after = time.Minute
		r := newHibernatingRegion(t, 3, 3, group.Tuning{HibernateAfter: after})
		restart := func(down time.Duration) {
			for _, n := range r.nodes {
				n.stop()
			}
			time.Sleep(down)
			for _, n := range r.nodes {
				n.start()
			}
		}
		restart(0)
		leader := r.leader(g1)
		time.Sleep(after / 4)
		if leader.group(g1).Hibernating() {
			t.Error("a recently written group hibernates after a restart")
		}
		restart(after)
		begun := time.Now()
		r.asleep()
		if took := time.Since(begun); took >= after {
			t.Errorf("an idle group stayed awake for %v after a restart", took)
		}
	})
}

func TestHibernatingGroupFailsOver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newHibernatingRegion(t, 3, 3, group.Tuning{HibernateAfter: hibernateAfter})
		old := r.asleep()
		r.cutOff(old)
		begun := time.Now()
		next := r.leader(g1, old)
		if took := time.Since(begun); took > 2*heartbeatTimeout {
			t.Errorf("the election ended after %v", took)
		}
		next.mustPut(g1, "k", "2")
		time.Sleep(2*heartbeatTimeout - time.Since(begun))
		if old.group(g1).IsLeader() || old.confirm(g1) == nil {
			t.Error("the isolated leader has not stepped down")
		}
		time.Sleep(3 * hibernateAfter)
		if next.group(g1).Hibernating() {
			t.Error("the group hibernates while a peer is behind")
		}
		r.net.HealAll()
		r.same(g1, r.nodes...)
		r.asleep(old)
	})
}

func TestHibernatingGroupOutlastsAFollower(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newHibernatingRegion(t, 3, 3, group.Tuning{HibernateAfter: hibernateAfter})
		leader := r.asleep()
		term := leader.group(g1).Term()
		follower := r.others(leader)[0]

		r.cutOff(follower)
		r.asleep()
		if follower.group(g1).Fresh(10 * time.Second) {
			t.Error("an isolated follower is still fresh")
		}
		r.net.HealAll()
		r.eventually("the follower is fresh", func() bool { return follower.group(g1).Fresh(time.Second) })
		r.asleep()

		follower.stop()
		r.asleep()
		leader.mustPut(g1, "k", "2")
		follower.start()
		r.same(g1, r.nodes...)
		if r.asleep() != leader || leader.group(g1).Term() != term || len(follower.host.SuspectedRollbacks()) > 0 {
			t.Error("there was an election, or the restarted follower is not verified")
		}
	})
}

func TestHibernatingGroupChangesLeaderAndMembers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const after = 40 * time.Second
		r := newHibernatingRegion(t, 4, 3, group.Tuning{HibernateAfter: after})
		old := r.asleep()
		begun := time.Now()
		if err := old.host.TransferAll(background); err != nil {
			t.Fatal(err)
		}
		leader := r.asleep(old)
		if time.Since(begun) >= after {
			t.Error("a leadership transfer restarted the idle time")
		}

		added := cluster.PeerID{Node: r.nodes[3].id, Replica: 4}
		if err := r.nodes[3].host.CreateEmpty(g1, added); err != nil {
			t.Fatal(err)
		}
		g := leader.group(g1)
		if err := g.AddNonvoter(background, added, 0); err != nil {
			t.Fatal(err)
		}
		r.eventually("the new peer has the item", func() bool { return r.nodes[3].group(g1).Holds(g.LastIndex()) })
		time.Sleep(5 * time.Second)
		if g.Hibernating() {
			t.Error("the group hibernates during a membership change")
		}
		if err := g.AddVoter(background, added, 0); err != nil {
			t.Fatal(err)
		}
		r.asleep()
	})
}

func TestHibernationCanBeTurnedOff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newHibernatingRegion(t, 3, 3, group.Tuning{HibernateAfter: -1})
		time.Sleep(4 * hibernateAfter)
		if sent := r.idleHeartbeats.Load(); sent > 0 || r.leader(g1).group(g1).Hibernating() {
			t.Errorf("the group hibernates, or %d idle heartbeats were sent", sent)
		}
	})
}

// A node with many groups paces its rollback checks and defers its elections. All groups must still
// elect leaders, also with a node missing, and fail over afterwards.
func TestManyGroupsRestartAndHibernate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const groups = 130
		r := newHibernatingRegion(t, 3, 3, group.Tuning{HibernateAfter: time.Second})
		for i := range cluster.GroupID(groups - 1) {
			r.create(r.birth(g1+1+i, 3))
		}
		allLed := func(but ...*node) {
			for i := range cluster.GroupID(groups) {
				r.leader(g1+i, but...)
			}
		}
		allLed()
		for _, n := range r.nodes {
			n.stop()
		}
		r.nodes[0].start()
		r.nodes[1].start()
		allLed()
		r.nodes[2].start()
		r.eventually("all groups hibernate", func() bool {
			hibernating := 0
			for _, n := range r.nodes {
				hibernating += n.host.Hibernation().Groups
			}
			return hibernating == groups
		})
		r.nodes[0].stop()
		allLed(r.nodes[0])
	})
}
