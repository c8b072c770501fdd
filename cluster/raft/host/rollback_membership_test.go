package host_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// requireWaitFor stops the only other holder of an acknowledged write, and rolls a disk back.
// The group must wait for that holder, and then serve the write.
func (m *move) requireWaitFor(holder, restored *node, rollBack func()) {
	m.t.Helper()
	peer := holder.group(g1).Peer()
	holder.stop()
	rollBack()
	m.net.HealAll()
	m.withheld.Store(nil)
	m.configure = func(o *host.Options) { o.Doubtful = func() bool { return o.Node == restored.id } }
	restored.start()
	time.Sleep(20 * time.Second)
	if suspectedRollbacks := restored.host.SuspectedRollbacks(); len(suspectedRollbacks) != 1 || !slices.Equal(suspectedRollbacks[0].Missing, []cluster.PeerID{peer}) {
		m.t.Errorf("the restored node waits for %v, want %v", suspectedRollbacks, peer)
	}
	holder.start()
	m.eventually("the restored node is verified", func() bool { return len(restored.host.SuspectedRollbacks()) == 0 })
	m.requireService("acknowledged")
}

func TestRollbackCheckUsesAnUnappliedConfiguration(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var outgoing atomic.Pointer[group.Group]
		m := newTappedMove(t, group.Tuning{}, func(msg transport.Message) bool {
			c := outgoing.Load()
			if c == nil || msg.To != c.Peer().Node || msg.Method != transport.RaftAppend || msg.Reply {
				return false
			}
			q, _ := c.Quorum()
			return q.Replacement.Active() // c never learns that the promotion is committed
		})
		rollBack := m.a.copyDisk()
		m.cutOff(m.b)
		outgoing.Store(m.c.group(g1))
		m.must(m.promote(background))
		m.must(m.remove(background))
		m.a.mustPut(g1, "k", "acknowledged")
		m.a.stop()
		if c, err := outgoing.Swap(nil).Configuration(); err != nil || c.Replacement.Active() {
			t.Fatalf("the outgoing voter has applied %v, %v", c, err)
		}
		m.requireWaitFor(m.d, m.a, rollBack)
	})
}

// One of two voters can commit a promotion without the other.
func TestRollbackCheckOfTwoVotersAsksTheNonvoter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMove(t, group.Tuning{})
		m.must(m.remove(background))
		m.c.stop()
		m.same(g1, m.a, m.b, m.d)
		rollBack := m.a.copyDisk()
		m.withheld.Store(&[]*node{m.b})
		m.must(m.a.group(g1).AddVoter(background, m.replacement.Incoming, 0))
		m.a.mustPut(g1, "k", "acknowledged")
		m.requireWaitFor(m.d, m.a, rollBack)
	})
}

// The most up-to-date log ends in a removal that was never committed, and the removed voter has
// since committed entries with the restored one.
func TestRollbackCheckOfTwoVotersAsksThePreviousOnes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMove(t, group.Tuning{})
		m.must(m.a.group(g1).RemovePeer(background, m.replacement.Incoming, 0))
		m.d.stop()
		m.same(g1, m.a, m.b, m.c)
		rollBack := m.b.copyDisk()
		m.cutOff(m.a)
		ctx, cancel := context.WithTimeout(background, 100*time.Millisecond)
		defer cancel()
		if err := m.remove(ctx); err == nil {
			t.Fatal("an isolated leader removed a voter")
		}
		m.leader(g1, m.a).mustPut(g1, "k", "acknowledged")
		m.requireWaitFor(m.c, m.b, rollBack)
	})
}

// The restored voter hears of the nonvoter only from a reply, while a removed voter never answers.
func TestRollbackCheckDoesNotWaitForARemovedVoter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var hung atomic.Pointer[node]
		m := newTappedMove(t, group.Tuning{}, func(msg transport.Message) bool {
			return hung.Load() != nil && msg.To == hung.Load().id
		})
		m.must(m.a.group(g1).RemovePeer(background, m.replacement.Incoming, 0))
		m.must(m.d.host.Destroy(g1))
		m.same(g1, m.a, m.b, m.c)
		rollBack := m.b.copyDisk()
		m.must(m.remove(background))
		hung.Store(m.c)
		nonvoter := cluster.PeerID{Node: m.d.id, Replica: 5}
		m.must(errors.Join(m.d.host.CreateEmpty(g1, nonvoter), m.a.group(g1).AddNonvoter(background, nonvoter, 0)))
		m.a.mustPut(g1, "k", "acknowledged")
		m.b.stop()
		m.eventually("the leader steps down", func() bool { return !m.a.group(g1).IsLeader() })
		rollBack()
		m.configure = func(o *host.Options) { o.Doubtful = func() bool { return true } }
		m.b.start()
		m.eventually("the restored node is verified", func() bool { return len(m.b.host.SuspectedRollbacks()) == 0 })
		m.requireService("acknowledged", m.c, m.d)
	})
}
