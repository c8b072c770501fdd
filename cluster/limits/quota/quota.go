// Package quota provides the token buckets behind throughput throttling. A bucket holds for a whole
// region, whichever nodes take from it.
//
// Each bucket lives in memory on one node, its owner, which is chosen by rendezvous hashing over
// the nodes that are alive and answer. Other nodes lease tokens from the owner. A request is
// admitted while the balance is positive, and its real cost is charged afterwards. Failures admit
// too much rather than too little. See docs/design/throttling.md.
//
// The package knows nothing of the catalog or of what a unit is: callers pass the limit each time.
package quota

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

const (
	// callTimeout is how long an owner may take to answer before another node replaces it.
	callTimeout = 250 * time.Millisecond
	// maxWait bounds Admit. It leaves time to ask the next owner after a timeout.
	maxWait = callTimeout + 100*time.Millisecond
	// maxBuckets bounds memory. Further buckets are not limited until others are forgotten.
	maxBuckets = 1 << 18
)

// Key identifies a bucket.
type Key struct {
	// Table is the table's ID, so that a recreated table has new buckets.
	Table string
	// Index is 0 for the table itself.
	Index uint16
	// Partition is 0 for the whole table or index.
	Partition uint64
	Write     bool
}

// Limit is the size of a bucket.
type Limit struct {
	// Rate is in units a second. Without a positive Rate there is no limit.
	Rate float64
	// Burst is how long unused capacity accumulates. It counts as at least a second.
	Burst time.Duration
}

// capacity is the most that a bucket holds.
func (l Limit) capacity() float64 { return l.Rate * seconds(max(l.Burst, time.Second)) }

// seconds is d.Seconds() without its divisions, which matter on the request path.
func seconds(d time.Duration) float64 { return float64(d) * 1e-9 }

// Charge is what a request takes from one bucket.
type Charge struct {
	Key   Key
	Limit Limit
	// Units is the estimated cost. With 0, the balance is only checked.
	Units float64
	// Exceeded is set by Admit and Observe if the bucket is empty.
	Exceeded bool

	// taken says that Units were taken, so that there is something to settle.
	taken bool
	// bucket is set during admission, unless there is no limit.
	bucket *bucket
}

// Transport is the part of *transport.Transport that a Limiter uses.
type Transport interface {
	Handle(m transport.Method, h transport.Handler)
	Call(to cluster.NodeID, lane transport.Lane, m transport.Method, g cluster.GroupID, body []byte, timeout time.Duration, done func([]byte, error))
}

// Options configures a Limiter. The zero value is a region of one node.
type Options struct {
	Self cluster.NodeID
	// Nodes lists the live nodes. It is called at most once a second, and must not block.
	Nodes func() []cluster.NodeID
	// Transport is required with Nodes. It must not serve yet.
	Transport Transport
}

// Stats describes a Limiter.
type Stats struct {
	// Buckets counts the buckets that this node owns or uses.
	Buckets int
	// LeaseRequests counts messages to other nodes, and LeaseFailures those without a valid answer.
	LeaseRequests, LeaseFailures uint64
	// UnreachableNodes counts the live nodes whose last message failed.
	UnreachableNodes int
}

// Limiter is one node's part of the region's buckets. Every node needs one, since any node can be
// an owner. It is safe for concurrent use.
type Limiter struct {
	opts Options
	// start is the origin of all times in this package.
	start time.Time

	// mu guards the rest and all buckets and peers. A single lock makes admission to several
	// buckets atomic.
	mu      sync.Mutex
	closed  bool
	buckets map[Key]*bucket
	members members
	random  *rand.Rand
	stats   Stats
	// sweeper fires at sweepAt, which is 0 while it is stopped.
	sweeper *time.Timer
	sweepAt time.Duration
}

// New returns a Limiter and registers it with the transport.
func New(o Options) *Limiter {
	self := xxhash.Sum64String(string(o.Self))
	l := &Limiter{
		opts:    o,
		start:   time.Now(),
		buckets: map[Key]*bucket{},
		members: members{self: self, epoch: 1},
		random:  rand.New(rand.NewPCG(self, 0)),
	}
	if o.Transport != nil {
		o.Transport.Handle(transport.Quota, l.serve)
	}
	return l
}

// Admit takes the units of all charges if each of their buckets has a positive balance. Otherwise
// it takes nothing and sets Exceeded on the charges whose buckets it found empty. A key may repeat.
//
// If this node has no lease and does not know the bucket to be empty, Admit waits for the owner:
// one round trip, and never more than 350 ms.
func (l *Limiter) Admit(charges []Charge) bool { return l.admit(charges, maxWait) }

// Observe is Admit for requests that are served either way. It never waits, and judges by the last
// balance that the owner reported. A request that exceeds a limit takes nothing, so it leaves no debt.
func (l *Limiter) Observe(charges []Charge) bool { return l.admit(charges, 0) }

// Settle replaces the estimate of an admitted charge with its real cost. It ignores a rejected one.
func (l *Limiter) Settle(c *Charge, units float64) {
	units = validUnits(units)
	if !c.taken || units == c.Units {
		return
	}
	extra := units - c.Units
	c.Units = units

	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	// The limit may have changed while the request ran, so an existing bucket keeps its own.
	b := l.bucket(c.Key, c.Limit, now)
	if b == nil {
		return
	}
	l.resolveOwner(b)
	b.demand.add(extra, now)
	b.spend(extra)
	l.reconcile(b, now)
	if b.lease > 0 {
		l.scheduleSweep(now, leaseIdle)
	}
}

// Stats returns the current figures.
func (l *Limiter) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	stats := l.stats
	stats.Buckets = len(l.buckets)
	stats.UnreachableNodes = len(l.members.peers) + 1 - l.members.reachable()
	return stats
}

// Close stops the Limiter. Afterwards it admits everything and refuses to lease.
func (l *Limiter) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	if l.sweeper != nil {
		l.sweeper.Stop()
	}
	for _, b := range l.buckets {
		b.wake()
	}
	clear(l.buckets)
}

func (l *Limiter) now() time.Duration { return time.Since(l.start) }

// validUnits keeps a caller's mistake, such as NaN, out of the balances.
func validUnits(units float64) float64 {
	if units > 0 {
		return min(units, maxAmount)
	}
	return 0
}
