// Package budget limits the memory of the requests in progress on a node.
//
// Nobody waits for a Pool while holding a part of it, so requests cannot deadlock. A request that
// needs more than is free drops what it has read, waits for the whole amount, and reads again.
package budget

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

// ErrBusy says that memory was not available.
var ErrBusy = errors.New("too many large requests are in progress")

// Pool is an amount of memory. It is safe for concurrent use. A nil Pool has no limit.
//
// Three quarters, the regular part, are granted in order of arrival, so large requests do not
// starve. The express part goes to the smallest request first, so large ones do not block it.
type Pool struct {
	limit   int64
	timeout time.Duration
	mu      struct {
		sync.Mutex
		used grant
		// byAge and bySize both hold every *waiter.
		byAge              list.List
		bySize             []*waiter
		arrivals, rejected int64
	}
}

// grant is a number of bytes in each part of a pool.
type grant struct{ regular, express int64 }

type waiter struct {
	bytes, arrival int64
	since          time.Time
	element        *list.Element
	granted        chan grant
}

func compareWaiters(a, b *waiter) int {
	return cmp.Or(cmp.Compare(a.bytes, b.bytes), cmp.Compare(a.arrival, b.arrival))
}

// NewPool returns a pool of limit bytes, for which a request waits at most timeout.
func NewPool(limit int64, timeout time.Duration) *Pool { return &Pool{limit: limit, timeout: timeout} }

// Stats is the state of some pools.
type Stats struct {
	// Reserved and Limit are in bytes. Reserved can exceed Limit: see Reservation.
	Reserved, Limit int64
	// Waiting is the number of requests that wait now. Rejected counts those that were refused.
	Waiting, Rejected int64
	// LongestWait is how long the oldest of them has been waiting.
	LongestWait time.Duration
}

// StatsOf adds up the state of pools.
func StatsOf(pools ...*Pool) (s Stats) {
	for _, p := range pools {
		if p == nil {
			continue
		}
		p.mu.Lock()
		s.Reserved += p.mu.used.regular + p.mu.used.express
		s.Limit += p.limit
		s.Waiting += int64(len(p.mu.bySize))
		s.Rejected += p.mu.rejected
		if oldest := p.mu.byAge.Front(); oldest != nil {
			s.LongestWait = max(s.LongestWait, time.Since(oldest.Value.(*waiter).since))
		}
		p.mu.Unlock()
	}
	return s
}

// fitsRegularLocked reports whether a request that holds some of the regular part may have more.
// No request needs more than half the pool to be free, so one of any size can run.
func (p *Pool) fitsRegularLocked(held, more int64) bool {
	return p.mu.used.regular-held+min(held+more, p.limit/2) <= p.limit-p.limit/4
}

// fitsExpressLocked allows a request half of what the others leave, so that smaller ones still fit.
func (p *Pool) fitsExpressLocked(held, more int64) bool {
	return held+more <= (p.limit/4-p.mu.used.express+held)/2
}

func (p *Pool) addLocked(to *grant, g grant) {
	to.regular += g.regular
	to.express += g.express
	p.mu.used.regular += g.regular
	p.mu.used.express += g.express
}

// wakeLocked grants memory to the waiters that fit.
func (p *Pool) wakeLocked() {
	for len(p.mu.bySize) > 0 {
		var g grant
		w := p.mu.byAge.Front().Value.(*waiter)
		if p.fitsRegularLocked(0, w.bytes) {
			p.addLocked(&g, grant{regular: w.bytes})
		} else if w = p.mu.bySize[0]; p.fitsExpressLocked(0, w.bytes) {
			p.addLocked(&g, grant{express: w.bytes})
		} else {
			return
		}
		p.removeLocked(w)
		w.granted <- g
	}
}

func (p *Pool) enqueue(bytes int64) *waiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.enqueueLocked(bytes)
}

func (p *Pool) enqueueLocked(bytes int64) *waiter {
	p.mu.arrivals++
	w := &waiter{bytes: bytes, arrival: p.mu.arrivals, since: time.Now(), granted: make(chan grant, 1)}
	w.element = p.mu.byAge.PushBack(w)
	at, _ := slices.BinarySearchFunc(p.mu.bySize, w, compareWaiters)
	p.mu.bySize = slices.Insert(p.mu.bySize, at, w)
	p.wakeLocked()
	return w
}

func (p *Pool) removeLocked(w *waiter) bool {
	at, found := slices.BinarySearchFunc(p.mu.bySize, w, compareWaiters)
	if found {
		p.mu.bySize = slices.Delete(p.mu.bySize, at, at+1)
		p.mu.byAge.Remove(w.element)
	}
	return found
}

// reject removes a waiter. It returns false if that has been granted its memory.
func (p *Pool) reject(w *waiter) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.removeLocked(w) {
		return false
	}
	p.mu.rejected++
	p.wakeLocked()
	return true
}

// Reservation is one request's part of a pool. It is not safe for concurrent use.
// One reservation at a time may be larger than half the pool, and even than all of it.
type Reservation struct {
	Pool *Pool
	held grant
}

func (r *Reservation) size() int64 { return r.held.regular + r.held.express }

// TryGrow raises the reservation to at least total bytes, unless it would have to wait.
func (r *Reservation) TryGrow(total int64) bool {
	p, more := r.Pool, total-r.size()
	if p == nil || more <= 0 {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case r.held.regular >= p.limit/2, len(p.mu.bySize) == 0 && p.fitsRegularLocked(r.held.regular, more):
		p.addLocked(&r.held, grant{regular: more})
	case p.fitsExpressLocked(r.held.express, more):
		p.addLocked(&r.held, grant{express: more})
	default:
		return false
	}
	return true
}

// GrowOrReject is TryGrow for a request that cannot wait. A failure counts as a rejection.
func (r *Reservation) GrowOrReject(total int64) error {
	if r.TryGrow(total) {
		return nil
	}
	r.Pool.mu.Lock()
	defer r.Pool.mu.Unlock()
	r.Pool.mu.rejected++
	return ErrBusy
}

// Grow raises the reservation to at least total bytes. It holds nothing while it waits, or after
// an error, which is ErrBusy or the context's.
func (r *Reservation) Grow(ctx context.Context, total int64) error {
	if r.TryGrow(total) {
		return nil
	}
	r.Release()
	return r.await(ctx, r.Pool.enqueue(total))
}

// Enqueue queues an empty reservation for bytes that are in memory already. The caller must call wait.
// A request is rejected unless it is larger than all waiters together. So they hold less than twice
// the largest request, and small ones cannot keep a large one out.
func (r *Reservation) Enqueue(bytes int64) (wait func(context.Context) error, err error) {
	p, waiting := r.Pool, int64(0)
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range p.mu.bySize {
		waiting += w.bytes
	}
	if bytes <= waiting {
		p.mu.rejected++
		return nil, ErrBusy
	}
	w := p.enqueueLocked(bytes)
	return func(ctx context.Context) error { return r.await(ctx, w) }, nil
}

type maxWaitKey struct{}

// WithMaxWait returns a context that overrides the timeout of pools. Unlike a deadline, it costs
// nothing unless a request waits.
func WithMaxWait(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, maxWaitKey{}, d)
}

func (r *Reservation) await(ctx context.Context, w *waiter) error {
	wait := trace.BeginWait(ctx, trace.Memory)
	err := r.awaitGrant(ctx, w)
	if errors.Is(err, ErrBusy) {
		wait.End(errcode.NoMemory)
	} else {
		wait.End(err)
	}
	return err
}

func (r *Reservation) awaitGrant(ctx context.Context, w *waiter) error {
	maxWait, _ := ctx.Value(maxWaitKey{}).(time.Duration)
	timeout := time.NewTimer(cmp.Or(maxWait, r.Pool.timeout))
	defer timeout.Stop()
	select {
	case r.held = <-w.granted:
		return nil
	case <-timeout.C:
	case <-ctx.Done():
	}
	if r.Pool.reject(w) {
		return cmp.Or(ctx.Err(), ErrBusy)
	}
	r.held = <-w.granted
	return nil
}

// Set changes the reservation to memory that is in use already, even if that overdraws the pool.
func (r *Reservation) Set(total int64) {
	p, change := r.Pool, total-r.size()
	if p == nil || change == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var express int64
	if r.held.express > 0 {
		// An overdraft must count against the part that admitted the request.
		express = max(change, -r.held.express)
	}
	p.addLocked(&r.held, grant{regular: change - express, express: express})
	p.wakeLocked()
}

// Release returns all memory to the pool.
func (r *Reservation) Release() { r.Set(0) }
