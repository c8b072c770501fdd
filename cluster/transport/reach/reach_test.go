package reach

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

var (
	voters = []cluster.NodeID{"a", "b", "c"}
	eu     = []string{"eu"}
)

// network has the voters and d. Its faults are "a>b" for calls from a to b, "a>eu" and "restarted a".
// "large a>eu" shows only once a tests that link.
type network struct {
	monitors map[cluster.NodeID]*Monitor
	mu       sync.Mutex
	faults   []string
}

func (n *network) set(faults ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults = faults
}

func (n *network) has(fault cluster.NodeID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Contains(n.faults, string(fault))
}

func (n *network) view(id cluster.NodeID) *View { return n.monitors[id].View() }

type endpoint struct {
	*network
	id cluster.NodeID
}

func (e endpoint) Call(to cluster.NodeID, _ transport.Lane, _ transport.Method, _ cluster.GroupID, body []byte, _ time.Duration, done func([]byte, error)) {
	switch {
	case e.has(e.id + ">" + to):
		done(nil, errors.New("timeout"))
	default:
		e.monitors[to].Serve(e.id, 0, body, done)
	}
}

func (e endpoint) LastHandshake(id cluster.NodeID) (g transport.Handshake, ok bool) {
	if e.has("restarted " + id) {
		g.Instance = 1
	}
	return g, true
}

func run(t *testing.T, f func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		nodes := func() []cluster.NodeID { return []cluster.NodeID{"a", "b", "c", "d"} }
		n := &network{monitors: map[cluster.NodeID]*Monitor{}}
		for _, id := range nodes() {
			n.monitors[id] = New(Options{ID: id, Nodes: nodes, Transport: endpoint{n, id}, Pad: true})
			stalled := false
			n.monitors[id].WatchRegions(func(suspects []string) map[string]bool {
				responds := !stalled && !n.has(id+">eu")
				stalled = (stalled || suspects != nil) && n.has("large "+id+">eu")
				return map[string]bool{"eu": responds}
			})
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		for _, id := range nodes() {
			running.Go(func() { n.monitors[id].Run(ctx) })
			time.Sleep(230 * time.Millisecond)
		}
		time.Sleep(2 * confirmAfter)
		f(t, n)
	})
}

var withoutD = []string{"a>d", "b>d", "c>d", "d>a", "d>b", "d>c"}

func TestBetter(t *testing.T) {
	for name, c := range map[string]struct {
		faults, regions []string
		want            []cluster.NodeID
	}{
		"healthy":                       {regions: eu},
		"link to a voter":               {faults: []string{"a>b", "b>a"}, want: []cluster.NodeID{"c"}},
		"link from a voter":             {faults: []string{"b>a"}, want: []cluster.NodeID{"c"}},
		"link to a node without a peer": {faults: []string{"a>d", "d>a"}, want: []cluster.NodeID{"b", "c"}},
		"link between followers":        {faults: []string{"b>c", "c>b"}},
		"link beside a dead node":       {faults: append([]string{"a>b", "b>a"}, withoutD...), want: []cluster.NodeID{"c"}},
		"region of a global table":      {faults: []string{"a>eu", "b>eu"}, regions: eu, want: []cluster.NodeID{"c"}},
		"idle links drop large packets": {faults: []string{"a>eu", "large b>eu"}, regions: eu, want: []cluster.NodeID{"c"}},
		"region that the table lacks":   {faults: []string{"a>eu"}},
		"region before a node":          {faults: []string{"a>eu", "b>d", "c>eu"}, regions: eu, want: []cluster.NodeID{"b"}},
		"a dead node":                   {faults: withoutD},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, n *network) {
				n.set(c.faults...)
				time.Sleep(6 * time.Second)
				if got := n.view("a").Better(voters, c.regions); !slices.Equal(got, c.want) {
					t.Errorf("better than a: %v, want %v", got, c.want)
				}
				for _, id := range c.want {
					if v := n.view(id); !v.Worse("a", c.regions) || len(v.Better(voters, c.regions)) > 0 {
						t.Errorf("%s would not keep the leadership", id)
					}
				}
			})
		})
	}
}

func TestSharedFailureMovesNoLeader(t *testing.T) {
	run(t, func(t *testing.T, n *network) {
		// Node a is the first to lose both and the last to reach them again.
		for _, step := range []struct {
			faults  []string
			seconds int
		}{
			{[]string{"a>eu"}, 1},
			{append([]string{"a>eu", "b>eu", "c>eu"}, withoutD...), 20},
			{[]string{"a>eu", "a>d"}, 5},
			{nil, 20},
		} {
			n.set(step.faults...)
			for range 10 * step.seconds {
				time.Sleep(100 * time.Millisecond)
				for _, id := range voters {
					if better := n.view(id).Better(voters, eu); len(better) > 0 {
						t.Fatalf("with %v, %s would hand over to %v", step.faults, id, better)
					}
				}
			}
		}
	})
}

// The tunnels from b and c to d lead through a, so they fail too until they have found another route.
func TestBriefOutageOfOthersHardlyDelaysHandover(t *testing.T) {
	run(t, func(t *testing.T, n *network) {
		n.set(withoutD...)
		time.Sleep(5 * time.Second)
		n.set("a>d", "d>a")
		time.Sleep(5 * time.Second)
		if got := n.view("a").Better(voters, nil); len(got) != 2 {
			t.Errorf("better than a: %v, want b and c", got)
		}
	})
}

func TestProbesArePaddedOnlyForPartialFaults(t *testing.T) {
	run(t, func(t *testing.T, n *network) {
		a := n.monitors["a"]
		a.mu.Lock()
		a.opts.Pad = false
		a.mu.Unlock()
		for _, step := range []struct {
			faults []string
			padded bool
		}{
			{nil, false},
			{withoutD, false},
			{append([]string{"b>c", "c>b"}, withoutD...), true},
			{[]string{"a>d", "d>a"}, true},
		} {
			n.set(step.faults...)
			time.Sleep(6 * time.Second)
			a.Serve("b", 0, nil, func(body []byte, _ error) {
				if padded := len(body) >= paddedBytes; padded != step.padded {
					t.Errorf("with %v, a probe has %d bytes", step.faults, len(body))
				}
			})
		}
	})
}

func TestLeaderReturnsLaterAfterEachOutage(t *testing.T) {
	run(t, func(t *testing.T, n *network) {
		outage := func(want time.Duration, afterwards ...string) {
			t.Helper()
			n.set("b>a")
			time.Sleep(5 * time.Second)
			n.set(afterwards...)
			healed := time.Now()
			for n.view("c").Worse("a", nil) {
				time.Sleep(time.Second)
			}
			if took := time.Since(healed); (took - want).Abs() > 3*time.Second {
				t.Errorf("a may lead again after %v, want %v", took, want)
			}
		}
		outage(minHold)
		outage(2 * minHold)
		outage(4 * minHold)
		time.Sleep(maxHold)
		outage(minHold)
		outage(0, "restarted a")
	})
}

func TestCutOff(t *testing.T) {
	run(t, func(t *testing.T, n *network) {
		n.set("b>a", "b>c", "c>b")
		time.Sleep(6 * time.Second)
		if a := n.monitors["a"]; !a.CutOff("b", voters) || a.CutOff("c", voters) {
			t.Error("b answers but cannot ask for votes, whereas c can ask a")
		}
	})
}

func TestBrokenLinks(t *testing.T) {
	run(t, func(t *testing.T, n *network) {
		time.Sleep(6 * time.Second)
		if links := n.view("a").BrokenLinks(); len(links) > 0 {
			t.Errorf("without faults: %+v", links)
		}
		n.set(append([]string{"a>b", "b>a", "a>eu"}, withoutD...)...)
		time.Sleep(2 * confirmAfter)
		links := n.view("a").BrokenLinks()
		for i := range links {
			links[i].Since = time.Time{}
		}
		want := []BrokenLink{{From: "a", To: "b", Partial: true}, {From: "a", To: "d"}, {From: "a", Region: "eu", Partial: true}}
		if !slices.Equal(links, want) {
			t.Errorf("got %+v, want %+v", links, want)
		}
		if !n.view("a").Isolated() || n.view("c").Isolated() {
			t.Error("a reaches two nodes of four and c three, so only a is isolated")
		}
	})
}
