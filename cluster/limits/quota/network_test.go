package quota

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// latency is the one-way delay of the fake network.
const latency = 500 * time.Microsecond

var testKey = Key{Table: "0b0e6f3c-6a0e-4c0b-9d0a-5d1f6c1e7a42", Write: true}

func onDemand(rate float64) Limit    { return Limit{Rate: rate, Burst: time.Second} }
func provisioned(rate float64) Limit { return Limit{Rate: rate, Burst: 300 * time.Second} }

// condition is how a fake node treats messages.
type condition int

const (
	healthy condition = iota
	// crashed refuses connections.
	crashed
	// isolated loses all messages in both directions.
	isolated
	// outdated has no handler.
	outdated
	// garbled answers nonsense.
	garbled
)

// region is a set of Limiters on a fake network. The first node owns testKey, and the second is its
// successor.
type region struct {
	t     *testing.T
	nodes []*fakeNode
	// messages counts calls, and largest is the longest request.
	messages, largest atomic.Int64
	calls             sync.WaitGroup

	mu sync.Mutex
}

type fakeNode struct {
	*Limiter
	region  *region
	id      cluster.NodeID
	handler transport.Handler
	// condition and dropped, which says that gossip has noticed a failure, are guarded by region.mu.
	condition condition
	dropped   bool
}

// run calls test in a synctest bubble with a region of the given size.
func run(t *testing.T, size int, test func(*testing.T, *region)) {
	synctest.Test(t, func(t *testing.T) {
		r := &region{t: t}
		for i := range size {
			r.nodes = append(r.nodes, &fakeNode{region: r, id: cluster.NodeID(fmt.Sprint("node-", i))})
		}
		for _, n := range r.nodes {
			n.start()
		}
		r.sortByRank()
		defer func() {
			for _, n := range r.nodes {
				n.Close()
			}
			r.calls.Wait()
		}()
		test(t, r)
	})
}

func (r *region) sortByRank() {
	slices.SortFunc(r.nodes, func(a, b *fakeNode) int {
		if a.outranks(b, testKey) {
			return -1
		}
		return 1
	})
}

func (n *fakeNode) outranks(other *fakeNode, key Key) bool {
	pair := members{self: n.members.self, peers: []*peer{{hash: other.members.self}}}
	return pair.ownerOf(key) == nil
}

func (n *fakeNode) start() {
	n.Limiter = New(Options{Self: n.id, Nodes: n.liveNodes, Transport: n})
}

func (n *fakeNode) set(c condition, dropped bool) {
	n.region.mu.Lock()
	defer n.region.mu.Unlock()
	n.condition, n.dropped = c, dropped
}

func (n *fakeNode) liveNodes() (ids []cluster.NodeID) {
	n.region.mu.Lock()
	defer n.region.mu.Unlock()
	for _, other := range n.region.nodes {
		if other == n || !other.dropped && !n.dropped {
			ids = append(ids, other.id)
		}
	}
	return ids
}

func (n *fakeNode) Handle(_ transport.Method, h transport.Handler) {
	n.region.mu.Lock()
	defer n.region.mu.Unlock()
	n.handler = h
}

func (n *fakeNode) Call(to cluster.NodeID, _ transport.Lane, _ transport.Method, _ cluster.GroupID, body []byte, timeout time.Duration, done func([]byte, error)) {
	r := n.region
	r.messages.Add(1)
	r.mu.Lock()
	r.largest.Store(max(r.largest.Load(), int64(len(body))))
	target := r.nodes[slices.IndexFunc(r.nodes, func(n *fakeNode) bool { return n.id == to })]
	from, state, handler := n.condition, target.condition, target.handler
	r.mu.Unlock()
	r.calls.Go(func() {
		time.Sleep(latency)
		switch {
		case from == isolated || from == crashed || state == isolated:
			time.Sleep(timeout - latency)
			done(nil, errors.New("timeout"))
		case state == crashed || state == outdated:
			done(nil, errors.New("refused"))
		case state == garbled:
			done([]byte{wireVersion, 0xff}, nil)
		default:
			handler(n.id, 0, body, func(answer []byte, err error) {
				time.Sleep(latency)
				done(answer, err)
			})
		}
	})
}

// take asks for units of testKey.
func (l *Limiter) take(limit Limit, units float64) bool {
	return l.Admit([]Charge{{Key: testKey, Limit: limit, Units: units}})
}

// drain takes single units from the nodes in turn until all of them refuse, and returns how many it got.
func (r *region) drain(limit Limit) (taken int) {
	for refusals, i := 0, 0; refusals < len(r.nodes); i++ {
		refusals++
		if r.nodes[i%len(r.nodes)].take(limit, 1) {
			taken++
			refusals = 0
		}
	}
	return taken
}

// load is open-loop traffic on testKey.
type load struct {
	limit Limit
	// factor is the offered load as a multiple of the limit.
	factor float64
	// cost is charged for each request, after estimate if that is set.
	cost, estimate float64
	// nodes are used in turn.
	nodes []int
	// poisson spaces requests randomly instead of evenly.
	poisson bool
	observe bool
}

type outcome struct {
	// admitted is in units, and so is ideal, which a single bucket would have admitted if it began full.
	admitted, ideal float64
	byNode          map[int]float64
	rejected        int
	slowest         time.Duration
}

func (r *region) offer(l load, duration time.Duration) outcome {
	var (
		mu       sync.Mutex
		requests sync.WaitGroup
		out      = outcome{byNode: map[int]float64{}}
		random   = rand.New(rand.NewPCG(1, 2))
		balance  = l.limit.capacity()
		ideal    float64
	)
	for i, end := 0, time.Now().Add(duration); time.Now().Before(end); i++ {
		node := l.nodes[i%len(l.nodes)]
		requests.Go(func() {
			start := time.Now()
			admitted := r.nodes[node].request(l)
			mu.Lock()
			defer mu.Unlock()
			out.slowest = max(out.slowest, time.Since(start))
			if admitted {
				out.admitted += l.cost
				out.byNode[node] += l.cost
			} else {
				out.rejected++
			}
		})
		if balance > epsilon {
			balance -= l.cost
			ideal += l.cost
		}
		gap := l.cost / (l.factor * l.limit.Rate)
		if l.poisson {
			gap *= random.ExpFloat64()
		}
		time.Sleep(time.Duration(gap * float64(time.Second)))
		balance = min(balance+gap*l.limit.Rate, l.limit.capacity())
	}
	requests.Wait()
	out.ideal = ideal
	return out
}

func (n *fakeNode) request(l load) bool {
	charges := []Charge{{Key: testKey, Limit: l.limit, Units: l.cost}}
	if l.estimate > 0 {
		charges[0].Units = l.estimate
	}
	admit := n.Admit
	if l.observe {
		admit = n.Observe
	}
	admitted := admit(charges)
	n.Settle(&charges[0], l.cost)
	return admitted
}

func assertNear(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	if got < want-tolerance || got > want+tolerance {
		t.Errorf("%s = %.1f, want %.1f ± %.1f", what, got, want, tolerance)
	}
}
