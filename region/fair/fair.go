// Package fair keeps large requests from taking what everybody needs: a node's
// memory, and the time of its processors.
//
// Small requests are not counted. What is larger takes its share before it
// occupies it: a body before it is read, a page of items before they are. Who
// finds nothing left waits for a moment: see package budget. Bodies, large
// bodies and answers have a share each, so that none of them waits for a client of
// another kind that is slow to send or to read.
package fair

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/roundtabledb/roundtable/cluster/budget"
)

const (
	// SmallBody is up to which size a body is not counted, and SmallRead the same
	// for items that are read.
	SmallBody = 16 << 10
	SmallRead = budget.Allowance
	// OrdinaryBody is up to which size a body has its share beside larger ones: it
	// holds any single item.
	OrdinaryBody = 1 << 20

	// bodyWeight is how much memory a request takes for each byte of its body: as it
	// came, as an item, as part of a log entry, and as garbage of all that.
	bodyWeight = 4

	// patience is how long a request waits for its share.
	patience = 5 * time.Second
)

// ErrBusy says that a request's share did not become free in time.
var ErrBusy = budget.ErrBusy

// Shares is what a node has for the requests under way. It is safe for concurrent
// use. nil is without limits.
type Shares struct {
	// bodies is for those up to OrdinaryBody, and largeBodies for the others.
	bodies, largeBodies, responses *budget.Pool
	serving                        budget.Serving
	// fits is the result of Use.Fits.
	fits int

	turns *semaphore.Weighted
}

// New shares out bytes of memory, and as many turns of long work as there are
// processors for it.
func New(bytes int64, turns int) *Shares {
	s := &Shares{turns: semaphore.NewWeighted(int64(max(1, turns)))}
	s.bodies = budget.NewPool(bytes/4, patience)
	s.largeBodies = budget.NewPool(bytes/2, patience)
	s.responses = budget.NewPool(bytes/4, patience)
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

// Use is what one request has of the Shares. It belongs to the request's
// goroutine, but for Keep. nil is of a node without limits.
type Use struct {
	shares *Shares
	body   budget.Reservation
	items  budget.Account
	turn   bool
}

// Begin makes u a new request's, which has nothing.
func (u *Use) Begin(s *Shares) {
	*u = Use{shares: s}
	if s != nil {
		u.items.Open(s.responses)
	}
}

// End gives everything back.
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

// Receive waits until there is memory for a body of a size. What the request had
// for its body before is given back first, so that no two requests wait for each
// other.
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
// during the wait. If that is in the same pool, Expand cannot wait, and fails with ErrBusy.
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

// Read waits until there is memory for the answer with items of a size.
func (u *Use) Read(ctx context.Context, size int) error { return u.Account().Reserve(ctx, size) }

// Fits is how many bytes of items there is memory for in one answer.
func (u *Use) Fits() int {
	if u == nil || u.shares == nil {
		return 1 << 62
	}
	return u.shares.fits
}

// Turn waits until the request may work for long. Between, it may Yield.
func (u *Use) Turn(ctx context.Context) error {
	if u == nil || u.shares == nil || u.turn {
		return nil
	}
	if err := acquire(ctx, u.shares.turns, 1); err != nil {
		return err
	}
	u.turn = true
	return nil
}

// TryTurn is Turn, unless the request would have to wait.
func (u *Use) TryTurn() bool {
	if u == nil || u.shares == nil {
		return true
	}
	u.turn = u.turn || u.shares.turns.TryAcquire(1)
	return u.turn
}

// Yield ends the request's turn, if it has one.
func (u *Use) Yield() {
	if u != nil && u.turn {
		u.turn = false
		u.shares.turns.Release(1)
	}
}

func acquire(ctx context.Context, free *semaphore.Weighted, n int64) error {
	if free.TryAcquire(n) {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if free.Acquire(waiting, n) == nil {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return ErrBusy
}
