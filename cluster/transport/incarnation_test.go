package transport_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

func TestLatestIncarnation(t *testing.T) {
	old := transport.Incarnation{Boot: 3, Process: 1, Position: 90}
	for _, later := range []transport.Incarnation{{Boot: 3, Process: 1, Position: 91}, {Boot: 4, Process: 2, Position: 10}} {
		if transport.Latest(old, later) != later || transport.Latest(later, old) != later {
			t.Errorf("%+v is not later than %+v", later, old)
		}
	}
	fresh, replaced := transport.Incarnation{Store: "new", Boot: 1}, transport.Incarnation{Store: "old", Boot: 9}
	if transport.Latest(fresh, replaced) != fresh || transport.Latest(transport.Incarnation{}, fresh) != fresh {
		t.Error("the life of a new disk is hidden")
	}
}

// A node remembers the incarnation and log position in a peer's last response. It reports them in the next
// handshake, before it sends any request.
func TestNodesAreReminded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.stop()
		var position atomic.Uint64
		position.Store(7)
		reminded := make(chan transport.Incarnation, 100)
		start := func() {
			c.options = func(o *transport.Options) {
				o.Greeting = func() transport.Handshake { return transport.Handshake{ClusterVersion: 1, Store: "disk", Boot: 5} }
				o.Position = position.Load
				o.Instance = 55
				o.Reminded = func(by cluster.NodeID, l transport.Incarnation) { reminded <- l }
			}
			c.add("a", handleEcho)
			c.options = nil
		}
		start()
		b := c.add("b", handleEcho)
		ask := func() {
			t.Helper()
			if err := b.echo(t.Context(), "a", "hello"); err != nil {
				t.Error(err)
			}
		}
		ask()
		position.Store(9)
		ask()
		want := transport.Incarnation{Store: "disk", Boot: 5, Process: 55, Position: 9}
		if got := b.LastIncarnation("a"); got != want {
			t.Errorf("b remembers %+v, want %+v", got, want)
		}
		c.nodes["a"].stop()
		time.Sleep(time.Second)
		for len(reminded) > 0 {
			<-reminded
		}
		position.Store(4)
		start()
		ask()
		if got := <-reminded; got != want {
			t.Errorf("a is reminded of %+v, want %+v", got, want)
		}
	})
}

// A node that initiates the handshake also learns of its rollback, even if it has advanced further from the copy of
// its disk than its lost incarnation did.
func TestHandshakeReturnsTheRememberedIncarnation(t *testing.T) {
	forgotten := transport.Incarnation{Store: "disk", Boot: 5, Process: 55, Position: 9}
	for _, now := range []transport.Incarnation{{Boot: 5, Process: 56, Position: 10}, {Boot: 6, Process: 57, Position: 3}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			defer c.stop()
			c.add("b", handleEcho)
			live := func(l transport.Incarnation) (reminded *atomic.Bool) {
				reminded = new(atomic.Bool)
				c.options = func(o *transport.Options) {
					o.Greeting = func() transport.Handshake { return transport.Handshake{ClusterVersion: 1, Store: "disk", Boot: l.Boot} }
					o.Position, o.Instance = func() uint64 { return l.Position }, l.Process
					o.Reminded = func(_ cluster.NodeID, of transport.Incarnation) { reminded.CompareAndSwap(false, of == forgotten) }
				}
				if err := c.add("a", handleEcho).echo(t.Context(), "b", "hello"); err != nil {
					t.Error(err)
				}
				return reminded
			}
			live(forgotten)
			c.nodes["a"].stop()
			if !live(now).Load() {
				t.Errorf("as %+v it hears nothing of %+v", now, forgotten)
			}
		})
	}
}

func TestAPeerThatStartsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFacades(t)
		defer f.stop()
		f.b.SetHooks(transport.GroupHooks{Refuses: func(any, bool) error { return transport.ErrStartOver }})
		ended, resp := f.send("b/1", request(1))
		if err := <-ended; err != nil || resp.Success || resp.LastLog != 0 || resp.Term != 3 {
			t.Errorf("the leader is told %+v, %v", resp, err)
		}
		if err := f.a.RequestVote("", "b/1", &raft.RequestVoteRequest{Term: 4}, new(raft.RequestVoteResponse)); err == nil {
			t.Error("a vote was given")
		}
	})
}

// A later term comes from a candidate that cannot win.
func TestRaiseTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFacades(t)
		defer f.stop()
		f.b.SetHooks(transport.GroupHooks{Refuses: func(any, bool) error { return transport.ErrStartOver }})
		ended := make(chan error, 1)
		go func() { ended <- f.b.RaiseTerm(t.Context(), 70, cluster.PeerID{Node: "a", Replica: 1}) }()
		got := f.answer(&raft.RequestVoteResponse{Term: 70}, nil).(*raft.RequestVoteRequest)
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if got.Term != 70 || got.LastLogIndex != 0 || got.LastLogTerm != 0 || string(got.Addr) != "a/1" || !got.LeadershipTransfer {
			t.Errorf("raft gets %+v", got)
		}
	})
}
