// Package share keeps one member account from taking all of something that a node's accounts have in common.
package share

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"
)

// Limits are the sizes of a Pool. The management account may use all of Total.
type Limits struct {
	Total int64
	// AllMembers bounds the member accounts together, and OneMember each of them. 0 means no such limit.
	// A larger request is granted when nothing else counts towards the limit.
	AllMembers, OneMember int64
}

// Pool is a weighted semaphore with a limit for each member account. It is safe for concurrent use.
type Pool struct {
	limits         Limits
	total, members *semaphore.Weighted

	mu struct {
		sync.Mutex
		// accounts has the members that hold or wait for a part.
		accounts map[string]*account
	}
}

type account struct {
	own      *semaphore.Weighted
	requests int
}

// NewPool returns a Pool of which nothing is in use.
func NewPool(l Limits) *Pool {
	p := &Pool{limits: l, total: semaphore.NewWeighted(l.Total), members: semaphore.NewWeighted(l.AllMembers)}
	p.mu.accounts = map[string]*account{}
	return p
}

// Acquire waits for n units, or until ctx ends. member is empty for the management account.
func (p *Pool) Acquire(ctx context.Context, member string, n int64) (release func(), err error) {
	release, ok := p.acquire(member, n, func(s *semaphore.Weighted, n int64) bool { return s.Acquire(ctx, n) == nil })
	if !ok {
		return nil, ctx.Err()
	}
	return release, nil
}

// TryAcquire is Acquire without the wait.
func (p *Pool) TryAcquire(member string, n int64) (release func(), ok bool) {
	return p.acquire(member, n, (*semaphore.Weighted).TryAcquire)
}

// acquire takes the account's own share first, so that its excess requests do not queue ahead of other accounts.
func (p *Pool) acquire(member string, n int64, take func(*semaphore.Weighted, int64) bool) (release func(), ok bool) {
	type part struct {
		of *semaphore.Weighted
		n  int64
	}
	parts, taken := []part{{p.total, n}}, 0
	if member != "" {
		parts = []part{{p.count(member, 1), min(n, p.limits.OneMember)}, {p.members, min(n, p.limits.AllMembers)}, parts[0]}
	}
	for taken < len(parts) && take(parts[taken].of, parts[taken].n) {
		taken++
	}
	release = func() {
		for _, part := range parts[:taken] {
			part.of.Release(part.n)
		}
		if member != "" {
			p.count(member, -1)
		}
	}
	if taken < len(parts) {
		release()
		return nil, false
	}
	return release, true
}

// count changes the number of a member's requests, and returns its semaphore.
func (p *Pool) count(member string, change int) *semaphore.Weighted {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := p.mu.accounts[member]
	if a == nil {
		a = &account{own: semaphore.NewWeighted(p.limits.OneMember)}
		p.mu.accounts[member] = a
	}
	if a.requests += change; a.requests == 0 {
		delete(p.mu.accounts, member)
	}
	return a.own
}
