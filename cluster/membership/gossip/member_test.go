package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip/memnet"
)

// pool is a set of nodes on a network whose paths can be cut. Node n1 gossips
// on 10.0.0.1.
type pool struct {
	t   *testing.T
	net *memnet.Network

	mu  sync.Mutex
	cut map[[2]string]bool
	// packets counts what was sent.
	packets int
}

func (p *pool) sent() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.packets
}

func newPool(t *testing.T) *pool {
	p := &pool{t: t, cut: make(map[[2]string]bool)}
	p.net = memnet.New(func(from, to string) (time.Duration, bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.packets++
		return time.Millisecond, !p.cut[[2]string{from, to}]
	})
	return p
}

func (p *pool) setCut(a, b int, cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut[[2]string{host(a), host(b)}], p.cut[[2]string{host(b), host(a)}] = cut, cut
}

// bubble runs a test in virtual time and lets memberlist end before it ends.
func bubble(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(gossip.Linger)
		test(t)
	})
}

const home, away = "0b5c4c5e-1111-4222-8333-000000000001", "93e07a11-1111-4222-8333-000000000002"

func host(n int) string { return fmt.Sprintf("n%d", n) }
func addr(n int) string { return fmt.Sprintf("10.0.0.%d:7946", n) }

func meta(n int, boot uint64) gossip.Meta {
	return gossip.Meta{
		NodeID: cluster.NodeID(host(n)), Cluster: "prod", RegionID: home, Store: "store", PeerAddr: fmt.Sprintf("n%d.boot%d:7000", n, boot), Boot: boot,
	}
}

// start starts node n on the address of node at.
func (p *pool) start(n, at int, boot uint64, options func(*gossip.Options)) *gossip.Members {
	p.t.Helper()
	transport, err := p.net.Attach(host(n), addr(at))
	if err != nil {
		p.t.Fatal(err)
	}
	o := gossip.Options{Self: meta(n, boot), Region: "home", Seeds: []string{addr(1)}, Transport: transport}
	if options != nil {
		options(&o)
	}
	m, err := gossip.Start(o)
	if err != nil {
		p.t.Fatal(err)
	}
	return m
}

func names(m *gossip.Members) (ids []cluster.NodeID) {
	for _, n := range m.Nodes() {
		ids = append(ids, n.NodeID)
	}
	return ids
}

func expect(t *testing.T, what string, m *gossip.Members, want ...cluster.NodeID) {
	t.Helper()
	if diff := cmp.Diff(want, names(m)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func TestPoolForms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		// The seed is the last to start.
		two, three := p.start(2, 2, 1, nil), p.start(3, 3, 1, nil)
		defer two.Close()
		defer three.Close()
		time.Sleep(10 * time.Second)
		expect(t, "without the seed", two, "n2")
		one := p.start(1, 1, 1, nil)
		defer one.Close()
		time.Sleep(time.Minute)
		for _, m := range []*gossip.Members{one, two, three} {
			expect(t, "after a minute", m, "n1", "n2", "n3")
		}
		if diff := cmp.Diff([]gossip.Meta{meta(1, 1), meta(2, 1), meta(3, 1)}, one.Nodes()); diff != "" {
			t.Errorf("announcements (-want +got):\n%s", diff)
		}
	})
}

func TestRestartElsewhere(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		one, two := p.start(1, 1, 1, nil), p.start(2, 2, 1, nil)
		defer one.Close()
		time.Sleep(time.Minute)
		expect(t, "before", one, "n1", "n2")
		// It crashes and comes back at once, with another address, as a container
		// does. The old incarnation is still believed alive.
		two.Close()
		two = p.start(2, 9, 2, nil)
		defer two.Close()
		time.Sleep(3 * time.Second)
		expect(t, "soon after", one, "n1", "n2")
		if got, _ := one.Latest("n2"); got.PeerAddr != "n2.boot2:7000" {
			t.Errorf("address of n2 is %q", got.PeerAddr)
		}
		time.Sleep(5 * time.Minute)
		expect(t, "long after", one, "n1", "n2")
		expect(t, "on the other", two, "n1", "n2")
		if got, _ := one.Latest("n2"); got.PeerAddr != "n2.boot2:7000" {
			t.Errorf("address of n2 is %q", got.PeerAddr)
		}
	})
}

func TestLostCopyDoesNotHideItsNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		one, two, copied := p.start(1, 1, 1, nil), p.start(2, 2, 1, nil), p.start(2, 9, 7, nil)
		defer one.Close()
		time.Sleep(time.Minute)
		copied.Close()
		for _, boot := range []uint64{1, 2} {
			if boot > 1 {
				two = p.start(2, 2, boot, nil)
			}
			time.Sleep(time.Minute)
			if got, _ := one.Latest("n2"); got.Boot != boot {
				t.Errorf("the address of n2 is %q after its start %d", got.PeerAddr, boot)
			}
			two.Close()
		}
	})
}

func TestPartitionHeals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		var nodes []*gossip.Members
		for n := 1; n <= 4; n++ {
			m := p.start(n, n, 1, nil)
			defer m.Close()
			nodes = append(nodes, m)
		}
		time.Sleep(time.Minute)
		split := func(cut bool) {
			for _, a := range []int{1, 2} {
				for _, b := range []int{3, 4} {
					p.setCut(a, b, cut)
				}
			}
		}
		// Long enough for the dead to be forgotten.
		split(true)
		time.Sleep(10 * time.Minute)
		expect(t, "in one half", nodes[0], "n1", "n2")
		expect(t, "in the other half", nodes[3], "n3", "n4")
		if _, ok := nodes[3].Latest("n1"); !ok {
			t.Error("the address of a lost node is forgotten")
		}
		split(false)
		time.Sleep(5 * time.Minute)
		for i, m := range nodes {
			expect(t, fmt.Sprintf("healed, on n%d", i+1), m, "n1", "n2", "n3", "n4")
		}
	})
}

// The seed is gone for good, and the rest must find together without it.
func TestPartitionHealsWithoutSeed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		one, two, three := p.start(1, 1, 1, nil), p.start(2, 2, 1, nil), p.start(3, 3, 1, nil)
		defer two.Close()
		defer three.Close()
		time.Sleep(time.Minute)
		one.Close()
		p.setCut(2, 3, true)
		time.Sleep(10 * time.Minute)
		expect(t, "apart", two, "n2")
		p.setCut(2, 3, false)
		time.Sleep(5 * time.Minute)
		expect(t, "healed", two, "n2", "n3")
		expect(t, "healed", three, "n2", "n3")
	})
}

func TestLeave(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		changes := make(chan struct{}, 100)
		one := p.start(1, 1, 1, func(o *gossip.Options) { o.OnChange = func() { changes <- struct{}{} } })
		defer one.Close()
		two := p.start(2, 2, 1, nil)
		time.Sleep(time.Minute)
		expect(t, "before", one, "n1", "n2")
		if len(changes) == 0 {
			t.Error("nothing was told of the changes")
		}
		for len(changes) > 0 {
			<-changes
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := two.Leave(ctx); err != nil {
			t.Error(err)
		}
		two.Close()
		time.Sleep(time.Second)
		// A crash would take longer to be noticed.
		expect(t, "after", one, "n1")
		if len(changes) == 0 {
			t.Error("nothing was told of the leave")
		}
	})
}

// The nodes of a region that is switched off leave together. The last one finds
// nobody who would hear it.
func TestLeaveTogether(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		var all []*gossip.Members
		for n := 1; n <= 3; n++ {
			all = append(all, p.start(n, n, 1, nil))
		}
		time.Sleep(time.Minute)
		var leaving sync.WaitGroup
		for _, m := range all {
			leaving.Go(func() {
				defer m.Close()
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				begin := time.Now()
				err := m.Leave(ctx)
				if took := time.Since(begin); took > 3*time.Second {
					t.Errorf("leaving took %s (%v): a node must not hold its end up for that", took, err)
				}
			})
		}
		leaving.Wait()
	})
}

func TestAnnounce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		one, two := p.start(1, 1, 1, nil), p.start(2, 2, 1, nil)
		defer one.Close()
		defer two.Close()
		time.Sleep(time.Minute)
		want := []cluster.PeerID{{Node: "n1", Replica: 1}, {Node: "n2", Replica: 7}}
		if err := two.Announce(away, want); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		for _, m := range []*gossip.Members{one, two} {
			if diff := cmp.Diff(want, m.Nodes()[1].Catalog); diff != "" {
				t.Errorf("catalog of n2 (-want +got):\n%s", diff)
			}
			if got := m.Nodes()[1].RegionID; got != away {
				t.Errorf("region of n2 is %s", got)
			}
		}
		// Of more peers than there is room for the first are announced.
		many := make([]cluster.PeerID, 1000)
		for i := range many {
			many[i] = cluster.PeerID{Node: "n1", Replica: uint64(i)}
		}
		if err := two.Announce(away, many); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		got := one.Nodes()[1].Catalog
		if len(got) < 10 || len(got) == len(many) || !slices.Equal(got, many[:len(got)]) {
			t.Errorf("%d peers are announced: %v", len(got), got)
		}
	})
}

// TestOnlyChangesAreAnnounced counts what a pool sends while a node repeats itself.
func TestOnlyChangesAreAnnounced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		one, two := p.start(1, 1, 1, nil), p.start(2, 2, 1, nil)
		defer one.Close()
		defer two.Close()
		time.Sleep(time.Minute)
		minute := func(announce func()) int {
			before := p.sent()
			for range 60 {
				announce()
				time.Sleep(time.Second)
			}
			return p.sent() - before
		}
		quiet := minute(func() {})
		peers := []cluster.PeerID{{Node: "n1", Replica: 1}}
		if err := two.Announce(home, peers); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		repeated := minute(func() {
			if err := two.Announce(home, slices.Clone(peers)); err != nil {
				t.Fatal(err)
			}
		})
		// Probes and exchanges of states do not fall into minutes evenly.
		if repeated > quiet+quiet/10 {
			t.Errorf("%d packets while a node repeats itself, %d while it says nothing", repeated, quiet)
		}
	})
}

// TestALongGoodbye: a node that has left goes on for minutes before it ends.
func TestALongGoodbye(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		one, two := p.start(1, 1, 1, nil), p.start(2, 2, 1, nil)
		defer one.Close()
		defer two.Close()
		time.Sleep(time.Minute)
		if err := two.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i := range 180 {
			if err := two.Announce(away, []cluster.PeerID{{Node: "n1", Replica: uint64(i)}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		expect(t, "after the node has left", one, "n1")
		if err := two.Leave(t.Context()); err != nil {
			t.Errorf("leaving twice: %v", err)
		}
	})
}

// TestStrangersArePassedOver: nodes of two regions have the same names, and one of
// them comes to an address that one of the other region had.
func TestStrangersArePassedOver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		of := func(region string) func(*gossip.Options) {
			return func(o *gossip.Options) {
				o.Self.RegionID, o.Self.Store, o.Self.PeerAddr = region, region, region+":7000"
				o.Stranger = func(m gossip.Meta) error {
					if m.RegionID != region {
						return errors.New("it is of another region")
					}
					return nil
				}
			}
		}
		one, two := p.start(1, 1, 1, of(home)), p.start(2, 2, 1, of(home))
		defer one.Close()
		time.Sleep(time.Minute)
		expect(t, "before", one, "n1", "n2")
		two.Close()
		other := p.start(2, 2, 1, of(away))
		defer other.Close()
		time.Sleep(5 * time.Minute)
		expect(t, "at home", one, "n1")
		expect(t, "away", other, "n2")
		if got, _ := one.Latest("n2"); got.PeerAddr != home+":7000" {
			t.Errorf("at home n2 is at %q", got.PeerAddr)
		}
	})
}

// Whether a disk is passed over may depend on the one that its node is up with, and it may
// have come before anybody knew that.
func TestStrangersAreJudgedByWhoIsThere(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		var one *gossip.Members
		var known atomic.Bool
		one = p.start(1, 1, 1, func(o *gossip.Options) {
			o.Stranger = func(m gossip.Meta) error {
				if known.Load() && m.Store != "old" && !one.Runs(m.NodeID, "old") {
					return errors.New("its own disk is gone")
				}
				return nil
			}
		})
		defer one.Close()
		two := p.start(2, 2, 1, func(o *gossip.Options) { o.Self.Store = "new" })
		defer two.Close()
		time.Sleep(time.Minute)
		expect(t, "before", one, "n1", "n2")
		known.Store(true)
		expect(t, "after", one, "n1")
	})
}

func TestLabelsKeepPoolsApart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		one := p.start(1, 1, 1, nil)
		defer one.Close()
		two := p.start(2, 2, 1, func(o *gossip.Options) { o.Region = "away" })
		defer two.Close()
		time.Sleep(5 * time.Minute)
		expect(t, "at home", one, "n1")
		expect(t, "away", two, "n2")
	})
}

func TestEncryptedPool(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := newPool(t)
		key := func(o *gossip.Options) { o.SecretKey = []byte("0123456789abcdef") }
		one, two, three := p.start(1, 1, 1, key), p.start(2, 2, 1, key), p.start(3, 3, 1, nil)
		defer one.Close()
		defer two.Close()
		defer three.Close()
		time.Sleep(5 * time.Minute)
		expect(t, "with the key", one, "n1", "n2")
		expect(t, "without", three, "n3")
	})
}

// Nodes at neighbouring steps of a key rotation gossip with each other, and those before and after it do not.
func TestKeyRotation(t *testing.T) {
	old, next := []byte("0123456789abcdef"), []byte("fedcba9876543210")
	steps := [][2][]byte{{old, nil}, {old, next}, {next, old}, {next, nil}}
	for _, c := range []struct {
		one, two int
		want     []cluster.NodeID
	}{{0, 1, []cluster.NodeID{"n1", "n2"}}, {1, 2, []cluster.NodeID{"n1", "n2"}}, {2, 3, []cluster.NodeID{"n1", "n2"}}, {0, 3, []cluster.NodeID{"n2"}}} {
		bubble(t, func(t *testing.T) {
			at := func(step int) func(*gossip.Options) {
				return func(o *gossip.Options) { o.SecretKey, o.SecondaryKey = steps[step][0], steps[step][1] }
			}
			p := newPool(t)
			one, two := p.start(1, 1, 1, at(c.one)), p.start(2, 2, 1, at(c.two))
			defer one.Close()
			defer two.Close()
			time.Sleep(time.Minute)
			expect(t, fmt.Sprintf("steps %d and %d", c.one, c.two), two, c.want...)
		})
	}
}

// A region gets its first key in three steps, and only then shuts out nodes without it.
func TestFirstKey(t *testing.T) {
	key := []byte("0123456789abcdef")
	steps := []func(*gossip.Options){
		func(*gossip.Options) {},
		func(o *gossip.Options) { o.SecondaryKey = key },
		func(o *gossip.Options) { o.SecretKey, o.AcceptPlaintext = key, true },
		func(o *gossip.Options) { o.SecretKey = key },
	}
	both, alone := []cluster.NodeID{"n1", "n2"}, []cluster.NodeID{"n2"}
	for pair, want := range map[[2]int][]cluster.NodeID{{0, 1}: both, {1, 2}: both, {2, 3}: both, {0, 3}: alone, {1, 3}: alone} {
		bubble(t, func(t *testing.T) {
			p := newPool(t)
			one, two := p.start(1, 1, 1, steps[pair[0]]), p.start(2, 2, 1, steps[pair[1]])
			defer one.Close()
			defer two.Close()
			time.Sleep(time.Minute)
			expect(t, fmt.Sprint("steps ", pair), two, want...)
		})
	}
}
