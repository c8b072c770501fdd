// Package fair keeps large requests from taking what everybody needs: a node's
// memory, and the time of its processors.
//
// Small requests are not counted. What is larger takes its share before it
// occupies it: a body before it is read, a page of items before they are. Who
// finds nothing left waits for a moment, in the order of coming. Bodies, large
// bodies and answers have a share each, so that none of them waits for a client of
// another kind that is slow to send or to read.
package fair

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// SmallBody is up to which size a body is not counted, and SmallRead the same
	// for items that are read.
	SmallBody = 16 << 10
	SmallRead = 64 << 10
	// ordinaryBody is up to which size a body has its share beside larger ones: it
	// holds any single item.
	ordinaryBody = 1 << 20

	// bodyWeight is how much memory a request takes for each byte of its body: as it
	// came, as an item, as part of a log entry, and as garbage of all that.
	bodyWeight = 4
	// readWeight is the same for each byte of the items that are read: as they are
	// stored, as JSON, and packed.
	readWeight = 3

	// patience is how long a request waits for its share.
	patience = 5 * time.Second
)

// ErrBusy says that a request's share did not become free in time.
var ErrBusy = errors.New("too many large requests are in progress")

// Shares is what a node has for the requests under way. It is safe for concurrent
// use. nil is without limits.
type Shares struct {
	parts [parts]part
	turns *semaphore.Weighted
}

// The parts of the memory.
const (
	ordinary = iota // bodies that may be a single item
	large           // larger bodies
	answers
	parts
)

type part struct {
	size int64
	free *semaphore.Weighted
}

// New shares out bytes of memory, and as many turns of long work as there are
// processors for it.
func New(bytes int64, turns int) *Shares {
	s := &Shares{turns: semaphore.NewWeighted(int64(max(1, turns)))}
	for i, size := range [parts]int64{ordinary: bytes / 4, large: bytes / 2, answers: bytes / 4} {
		s.parts[i] = part{size: size, free: semaphore.NewWeighted(size)}
	}
	return s
}

// Use is what one request has of the Shares. It belongs to the request's
// goroutine, but for Keep. nil is of a node without limits.
type Use struct {
	shares *Shares
	held   [parts]int64
	turn   bool
}

// Begin makes u a new request's, which has nothing.
func (u *Use) Begin(s *Shares) { *u = Use{shares: s} }

// End gives everything back.
func (u *Use) End() {
	if u == nil || u.shares == nil {
		return
	}
	u.Yield()
	for i := range u.held {
		u.give(i)
	}
}

func (u *Use) give(i int) {
	if u.held[i] > 0 {
		u.shares.parts[i].free.Release(u.held[i])
		u.held[i] = 0
	}
}

// Receive waits until there is memory for a body of a size. What the request had
// for its body before is given back first, so that no two requests wait for each
// other.
func (u *Use) Receive(ctx context.Context, size int64) error {
	if u == nil || u.shares == nil || size <= SmallBody {
		return nil
	}
	u.give(ordinary)
	u.give(large)
	if size <= ordinaryBody {
		return u.take(ctx, ordinary, size*bodyWeight)
	}
	return u.take(ctx, large, size*bodyWeight)
}

// Read waits until there is memory for the answer with items of a size.
func (u *Use) Read(ctx context.Context, size int) error {
	if u == nil || u.shares == nil || size <= SmallRead {
		return nil
	}
	u.give(answers)
	return u.take(ctx, answers, int64(size)*readWeight)
}

// take takes memory of a part, all of it if that is less.
func (u *Use) take(ctx context.Context, i int, bytes int64) error {
	p := &u.shares.parts[i]
	bytes = min(bytes, p.size)
	if err := acquire(ctx, p.free, bytes); err != nil {
		return err
	}
	u.held[i] = bytes
	return nil
}

// Fits is how many bytes of items there is memory for in one answer.
func (u *Use) Fits() int {
	if u == nil || u.shares == nil {
		return 1 << 62
	}
	return max(SmallRead, int(u.shares.parts[answers].size/readWeight))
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
