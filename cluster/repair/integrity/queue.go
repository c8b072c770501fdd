package integrity

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// keptRuns is how many runs stay available to polls after they have begun.
const keptRuns = 64

// queue runs checks one at a time. Requests for the same group share a run that has not begun, so
// each result is newer than its request, and at most one run per group and copy to keep waits.
type queue struct {
	check func(context.Context, *run) outcome
	added chan struct{}

	mu             sync.Mutex
	waiting, begun []*run
}

// run is one scrub, comparison or count.
type run struct {
	id        uint64
	group     cluster.GroupID
	allVoters bool
	keep      cluster.NodeID
	// since is the time from which on scans are new enough for all its requests. It is zero if none is.
	since time.Time
	// verifiers has the Verifier of each request that is not scheduled.
	verifiers []uint64
	// done is closed once outcome is set.
	done    chan struct{}
	outcome outcome
}

// join makes a run that has not begun satisfy another request.
func (r *run) join(req request) {
	if req.ID != 0 {
		return // a poll
	}
	r.allVoters = r.allVoters && req.AllVoters
	if since := req.since(); since.IsZero() || !r.since.IsZero() && since.After(r.since) {
		r.since = since
	}
	if !req.Scheduled && !slices.Contains(r.verifiers, req.Verifier) {
		r.verifiers = append(r.verifiers, req.Verifier)
	}
}

func newQueue(check func(context.Context, *run) outcome) *queue {
	return &queue{check: check, added: make(chan struct{}, 1)}
}

// find returns the run that a request names or joins. It returns nil for an unknown ID.
func (q *queue) find(id cluster.GroupID, req request) *run {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.begun {
		if r.id == req.ID || req.ID == 0 && req.Scheduled && r.group == id && !closed(r.done) {
			return r
		}
	}
	for _, r := range q.waiting {
		if r.id == req.ID || req.ID == 0 && r.group == id && r.keep == req.Keep {
			r.join(req)
			return r
		}
	}
	if req.ID != 0 {
		return nil
	}
	r := &run{id: rand.Uint64() | 1, group: id, allVoters: req.AllVoters, keep: req.Keep, since: req.since(), done: make(chan struct{})}
	r.join(req)
	q.waiting = append(q.waiting, r)
	loop.Signal(q.added)
	return r
}

// poll waits a moment for the outcome of a request.
func (q *queue) poll(ctx context.Context, id cluster.GroupID, req request) (response, error) {
	r := q.find(id, req)
	if r == nil {
		return response{}, errForgotten
	}
	if loop.Wait(ctx, pollFor, r.done); !closed(r.done) {
		return response{ID: r.id}, nil
	}
	return response{ID: r.id, Outcome: &r.outcome}, nil
}

// serve performs the runs until ctx ends.
func (q *queue) serve(ctx context.Context) {
	for ctx.Err() == nil {
		if r := q.next(); r != nil {
			r.outcome = q.check(ctx, r)
			close(r.done)
			continue
		}
		select {
		case <-q.added:
		case <-ctx.Done():
		}
	}
}

func (q *queue) next() *run {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		return nil
	}
	r := q.waiting[0]
	q.waiting = slices.Delete(q.waiting, 0, 1)
	q.begun = append(q.begun[max(0, len(q.begun)+1-keptRuns):], r)
	return r
}
