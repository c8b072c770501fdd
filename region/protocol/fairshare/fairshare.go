// Package fairshare keeps large requests from exhausting a node's memory and CPU time.
//
// Small requests are not counted. A larger one reserves memory before using it: for its body before reading that,
// and for a page of items before reading those. If no memory is free, the request waits briefly: see package
// budget. Bodies, large bodies and responses have separate pools, so a client that sends or reads slowly cannot
// block requests of another kind.
package fairshare

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/roundtabledb/roundtable/cluster/limits/budget"
)

const (
	// SmallBody is the largest body that is not counted. SmallRead is the same limit for the items that a request
	// reads.
	SmallBody = 16 << 10
	SmallRead = budget.Allowance
	// OrdinaryBody is the largest body that uses the ordinary pool instead of the pool for large bodies. Any single
	// item fits.
	OrdinaryBody = 1 << 20

	// bodyWeight is the memory that a request uses per byte of its body: for the raw body, the item, the log entry,
	// and the garbage from all three.
	bodyWeight = 4

	// waitTimeout is how long a request waits for memory or a concurrency slot.
	waitTimeout = 5 * time.Second
)

// Shares holds a node's memory pools and concurrency slots for requests in flight. It is safe for concurrent use. A
// nil Shares has no limits.
type Shares struct {
	// bodies is for request bodies up to OrdinaryBody, and largeBodies for larger ones.
	bodies, largeBodies, responses *budget.Pool
	serving                        budget.Serving
	// fits is the result of Use.Fits.
	fits int

	slots *semaphore.Weighted
}

// New divides bytes of memory among the pools. slots is the number of concurrency slots for long-running work: one
// for each CPU that such work may use.
func New(bytes int64, slots int) *Shares {
	s := &Shares{slots: semaphore.NewWeighted(int64(max(1, slots)))}
	s.bodies = budget.NewPool(bytes/4, waitTimeout)
	s.largeBodies = budget.NewPool(bytes/2, waitTimeout)
	s.responses = budget.NewPool(bytes/4, waitTimeout)
	s.serving = budget.NewServing(bytes / 4)
	s.fits = max(SmallRead, int(bytes/4/budget.Weight))
	return s
}

// Serving returns the pools of the node's peers. They are in addition to the bytes given to New.
func (s *Shares) Serving() budget.Serving { return s.serving }

// Stats returns the sum over all memory pools.
func (s *Shares) Stats() budget.Stats {
	if s == nil {
		return budget.Stats{}
	}
	return budget.StatsOf(s.bodies, s.largeBodies, s.responses, s.serving.Reads, s.serving.Replies, s.serving.Commands, s.serving.Internal)
}

// Use tracks what one request holds of the Shares. It belongs to the request's goroutine. A nil Use has no limits.
type Use struct {
	shares    *Shares
	body      budget.Reservation
	items     budget.Account
	holdsSlot bool
}

// Begin resets u for a new request, which holds nothing yet.
func (u *Use) Begin(s *Shares) {
	*u = Use{shares: s}
	if s != nil {
		u.items.Open(s.responses)
	}
}

// End releases everything that the request holds.
func (u *Use) End() {
	if u == nil || u.shares == nil {
		return
	}
	u.Yield()
	u.Sending(0)
}

// Sending releases all memory but that of an encoded response. It never waits or fails.
func (u *Use) Sending(bytes int) {
	if u != nil {
		u.body.Release()
		u.items.Settle(bytes)
	}
}

// Account returns the account of the items that the request reads, nil if there is no limit.
func (u *Use) Account() *budget.Account {
	if u == nil || u.shares == nil {
		return nil
	}
	return &u.items
}

// Receive waits until it can reserve memory for a body of the given size. It first releases the body's previous
// reservation, so that two requests cannot deadlock.
func (u *Use) Receive(ctx context.Context, size int64) error {
	if u == nil || u.shares == nil || size <= SmallBody {
		return nil
	}
	u.body.Release()
	u.body.Pool = u.shares.bodies
	if size > OrdinaryBody {
		u.body.Pool = u.shares.largeBodies
	}
	return u.body.Grow(ctx, size*bodyWeight)
}

// Expand reserves memory for decompressing the body to a size. The compressed body stays reserved
// during the wait. If that is in the same pool, Expand cannot wait, and fails with budget.ErrBusy.
func (u *Use) Expand(ctx context.Context, size int64) error {
	if u == nil || u.shares == nil {
		return nil
	}
	if u.body.Pool == u.shares.largeBodies {
		return u.body.GrowOrReject(size * bodyWeight)
	}
	expanded := budget.Reservation{Pool: u.shares.largeBodies}
	if err := expanded.Grow(ctx, size*bodyWeight); err != nil {
		return err
	}
	u.body.Release()
	u.body = expanded
	return nil
}

// Received corrects the reservation for a body whose size was not known in advance.
func (u *Use) Received(size int) {
	if u != nil {
		u.body.Set(int64(size) * bodyWeight)
	}
}

// Read waits until it can reserve memory for a response with size bytes of items.
func (u *Use) Read(ctx context.Context, size int) error { return u.Account().Reserve(ctx, size) }

// Fits returns how many bytes of items the memory budget allows in one response.
func (u *Use) Fits() int {
	if u == nil || u.shares == nil {
		return 1 << 62
	}
	return u.shares.fits
}

// AcquireSlot waits for a concurrency slot for long-running work. The request may Yield the slot between steps.
func (u *Use) AcquireSlot(ctx context.Context) error {
	if u == nil || u.shares == nil || u.holdsSlot {
		return nil
	}
	if err := acquire(ctx, u.shares.slots, 1); err != nil {
		return err
	}
	u.holdsSlot = true
	return nil
}

// TryAcquireSlot is like AcquireSlot, but reports false instead of waiting.
func (u *Use) TryAcquireSlot() bool {
	if u == nil || u.shares == nil {
		return true
	}
	u.holdsSlot = u.holdsSlot || u.shares.slots.TryAcquire(1)
	return u.holdsSlot
}

// Yield releases the request's concurrency slot, if it holds one.
func (u *Use) Yield() {
	if u != nil && u.holdsSlot {
		u.holdsSlot = false
		u.shares.slots.Release(1)
	}
}

func acquire(ctx context.Context, free *semaphore.Weighted, n int64) error {
	if free.TryAcquire(n) {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if free.Acquire(waiting, n) == nil {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return budget.ErrBusy
}
