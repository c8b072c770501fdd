package host_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// move is a group whose peer on c moves to d, in the same zone. a leads, and d is a nonvoter.
type move struct {
	*region
	a, b, c, d  *node
	replacement group.Replacement
	// withheld lists the nodes that get no entries from a.
	withheld atomic.Pointer[[]*node]
}

func newMove(t *testing.T, tuning group.Tuning) *move {
	return newTappedMove(t, tuning, func(transport.Message) bool { return false })
}

// newTappedMove is newMove on a network that also drops the given messages.
func newTappedMove(t *testing.T, tuning group.Tuning, drops func(transport.Message) bool) *move {
	m := &move{region: newRegion(t, 4)}
	m.tuning = tuning
	m.tap = func(msg transport.Message) transport.Verdict {
		nodes := m.withheld.Load()
		return transport.Verdict{Drop: drops(msg) || nodes != nil && msg.Method == transport.RaftAppend && !msg.Reply &&
			slices.ContainsFunc(*nodes, func(n *node) bool { return n.id == msg.To })}
	}
	m.start()
	m.create(m.birth(g1, 3))
	m.a, m.d = m.leader(g1), m.nodes[3]
	followers := m.others(m.a, m.d)
	m.b, m.c = followers[0], followers[1]
	m.replacement = group.Replacement{Outgoing: m.c.group(g1).Peer(), Incoming: cluster.PeerID{Node: m.d.id, Replica: 4}}
	m.must(errors.Join(m.d.host.CreateEmpty(g1, m.replacement.Incoming), m.a.group(g1).PrepareReplacement(background, m.replacement, 0)))
	m.a.mustPut(g1, "k", "before")
	m.same(g1, m.nodes...)
	return m
}

func (m *move) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *move) promote(ctx context.Context) error {
	return m.a.group(g1).BeginReplacement(ctx, m.replacement, 0)
}

func (m *move) remove(ctx context.Context) error {
	return m.a.group(g1).RemovePeer(ctx, m.replacement.Outgoing, 0)
}

// named returns the nodes with the given letters.
func (m *move) named(letters string) (nodes []*node) {
	for _, letter := range letters {
		nodes = append(nodes, []*node{m.a, m.b, m.c, m.d}[letter-'a'])
	}
	return nodes
}

// requireService checks that the remaining nodes have a stable leader that reads and writes.
func (m *move) requireService(value string, lost ...*node) *node {
	m.t.Helper()
	time.Sleep(3 * time.Second) // a leader without a quorum steps down
	leader := m.leader(g1, lost...)
	term := leader.group(g1).Term()
	m.must(leader.confirm(g1))
	if got := leader.get(g1, "k"); got != value {
		m.t.Fatalf("read %q, want %q", got, value)
	}
	time.Sleep(3 * time.Second)
	written := make(chan error, 1)
	go func() { written <- leader.put(g1, "k", value+"+") }()
	select {
	case err := <-written:
		m.must(err)
	case <-time.After(10 * time.Second):
		m.t.Fatal("the leader stays in office but cannot commit")
	}
	if now := leader.group(g1).Term(); now != term {
		m.t.Fatalf("the term went from %d to %d", term, now)
	}
	return leader
}

// Each step's entry reaches some of the followers, and then a zone is cut off.
func TestMoveSurvivesZoneLossAtEveryStep(t *testing.T) {
	for zone, reaches := range map[string][]string{
		"a":  {"b", "c", "d", "bcd"},
		"b":  {""}, // the leader survives, and sends the entry again
		"cd": {"", "b", "bcd"},
	} {
		for _, reached := range reaches {
			for _, step := range []string{"promotion", "removal"} {
				t.Run(fmt.Sprintf("%s reaches %q, %s lost", step, reached, zone), func(t *testing.T) {
					bubble(t, func(t *testing.T) {
						m := newMove(t, group.Tuning{CrossRegion: len(reached) == 3})
						change := m.promote
						if step == "removal" {
							m.must(m.promote(background))
							m.same(g1, m.nodes...)
							change = m.remove
						}
						m.withheld.Store(new(m.others(m.named(reached)...)))
						ctx, cancel := context.WithTimeout(background, 100*time.Millisecond)
						defer cancel()
						_ = change(ctx) // commits only if it reaches a quorum
						<-ctx.Done()
						for _, n := range m.named(zone) {
							m.cutOff(n)
						}
						m.withheld.Store(nil)
						leader := m.requireService("before", m.named(zone)...)
						if zone == "cd" {
							m.must(leader.group(g1).RemovePeer(background, m.replacement.Outgoing, 0))
							leader.mustPut(g1, "k", "after")
						}
						m.net.HealAll()
						m.same(g1, m.a, m.b, m.d)
					})
				})
			}
		}
	}
}

func TestJointConfigurationSurvivesRestartsWithoutTheZone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMove(t, group.Tuning{})
		m.b.stop() // it misses the promotion
		m.must(m.promote(background))
		m.c.stop()
		m.d.stop()
		m.b.start()
		m.requireService("before")
		m.a.kill(seeded())
		m.a.start()
		leader := m.requireService("before+")

		// The outgoing voter has none of the entries that were acknowledged in its name.
		m.c.start()
		m.must(leader.group(g1).RemovePeer(background, m.replacement.Incoming, 0))
		m.same(g1, m.a, m.b, m.c)
		leader.stop()
		m.requireService("before++")
	})
}

// A leader that was elected during one replacement has an ordinary pipeline to the outgoing voter of the next.
func TestSecondReplacementInATermSurvivesZoneLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMove(t, group.Tuning{})
		m.must(m.promote(background))
		m.must(m.a.group(g1).TransferLeadership(background, m.b.group(g1).Peer()))
		g := m.leader(g1, m.a).group(g1)
		m.must(g.RemovePeer(background, m.replacement.Outgoing, 0))
		back := group.Replacement{Outgoing: m.replacement.Incoming, Incoming: cluster.PeerID{Node: m.c.id, Replica: 5}}
		m.must(errors.Join(m.c.host.Destroy(g1), m.c.host.CreateEmpty(g1, back.Incoming), g.AddNonvoter(background, back.Incoming, 0)))
		m.same(g1, m.nodes...)
		m.must(g.BeginReplacement(background, back, 0))
		m.cutOff(m.c)
		m.cutOff(m.d)
		m.requireService("before", m.c, m.d)
	})
}

// The same holds if the first replacement was undone, and the second has the same outgoing voter.
func TestRepeatedReplacementInATermSurvivesZoneLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMove(t, group.Tuning{})
		m.must(m.promote(background))
		m.must(m.a.group(g1).TransferLeadership(background, m.b.group(g1).Peer()))
		g := m.leader(g1, m.a).group(g1)
		m.must(g.RemovePeer(background, m.replacement.Incoming, 0))
		m.replacement.Incoming.Replica++
		m.must(errors.Join(m.d.host.Destroy(g1), m.d.host.CreateEmpty(g1, m.replacement.Incoming), g.AddNonvoter(background, m.replacement.Incoming, 0)))
		m.same(g1, m.nodes...)
		m.must(g.BeginReplacement(background, m.replacement, 0))
		m.cutOff(m.c)
		m.cutOff(m.d)
		m.requireService("before", m.c, m.d)
	})
}

func TestJointConfigurationHasNoOtherQuorumOfTwo(t *testing.T) {
	for _, lost := range []string{"bc", "bd", "ab"} {
		t.Run(lost, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m := newMove(t, group.Tuning{})
				m.must(m.promote(background))
				m.must(m.a.group(g1).TransferLeadership(background, m.b.group(g1).Peer()))
				m.leader(g1, m.a)
				m.same(g1, m.nodes...)
				m.must(m.b.group(g1).TransferLeadership(background, m.a.group(g1).Peer()))
				m.leader(g1, m.b) // a is now elected in the joint configuration
				for _, n := range m.named(lost) {
					m.cutOff(n)
				}
				read := make(chan error)
				go func() { read <- m.a.confirm(g1) }()
				if write, read := m.a.put(g1, "k", "lost"), <-read; write == nil || read == nil {
					t.Errorf("without a quorum, the write returned %v and the read %v", write, read)
				}
				time.Sleep(15 * time.Second)
				if n, ok := m.leads(g1); ok {
					t.Errorf("node %s leads without a quorum", n.id)
				}
			})
		})
	}
}

func TestJointConfigurationKeepsItsStayingVoters(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newMove(t, group.Tuning{})
		m.must(m.promote(background))
		g, staying := m.a.group(g1), m.b.group(g1).Peer()
		if c, err := g.Configuration(); err != nil || c.Replacement != m.replacement {
			t.Fatalf("the configuration is %+v (%v), want the replacement %+v", c, err, m.replacement)
		}
		if g.RemovePeer(background, staying, 0) == nil || g.AddVoter(background, cluster.PeerID{Node: "n5", Replica: 5}, 0) == nil {
			t.Fatal("a third voter changed during a replacement")
		}
		m.must(g.AddVoter(background, m.replacement.Incoming, 0))
		m.must(g.RemovePeer(background, staying, 0))
	})
}

func TestOnlyThePromotionDecidesWhoIsReplaced(t *testing.T) {
	for name, promote := range map[string]func(*move) (group.Replacement, error){
		"another voter leaves": func(m *move) (group.Replacement, error) {
			m.replacement.Outgoing = m.b.group(g1).Peer()
			return m.replacement, m.promote(background)
		},
		"no voter leaves": func(m *move) (group.Replacement, error) {
			return group.Replacement{}, m.a.group(g1).AddVoter(background, m.replacement.Incoming, 0)
		},
		"another peer is promoted": func(m *move) (group.Replacement, error) {
			return group.Replacement{}, m.a.group(g1).AddVoter(background, cluster.PeerID{Node: "n5", Replica: 5}, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				m := newMove(t, group.Tuning{})
				m.withheld.Store(&[]*node{m.d}) // its answer would race with the change of its address
				want, err := promote(m)
				m.must(err)
				if q, err := m.a.group(g1).Quorum(); err != nil || len(q.Voters) != 4 || q.Replacement != want {
					t.Fatalf("got %+v (%v), want four voters and the replacement %+v", q, err, want)
				}
			})
		})
	}
}
