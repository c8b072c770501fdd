package router

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/trace"
)

// itemQueues admits one of this node's requests at a time to compete for an item's lock. A waiting request
// occupies none of its items. Queues only save work, and safety does not depend on them. The zero value is ready to use.
type itemQueues struct {
	mu sync.Mutex
	// occupied has the items of the admitted requests, each with the requests that wait for it, oldest first.
	occupied map[itemID][]*ticket
}

type itemID struct{ table, key string }

// ticket is one request's place in the queues. Their mutex guards its flags.
type ticket struct {
	items []itemID
	// woken is closed when the wait is over. A request that is not admitted by then never will be.
	woken             chan struct{}
	admitted, stopped bool
	// contended is the position of an item that it has waited for, or -1. It is constant once enter has returned.
	contended int
}

// enter waits until no admitted request has the item of any command, or the timeout has passed. The commands
// are in key order. The caller must call leave.
func (q *itemQueues) enter(ctx context.Context, sorted []TableCommand, timeout time.Duration) (t *ticket, admitted bool) {
	t = &ticket{items: make([]itemID, len(sorted)), woken: make(chan struct{}), contended: -1}
	for i, c := range sorted {
		t.items[i] = itemOf(c)
	}
	q.mu.Lock()
	admitted = q.admitLocked(t)
	q.mu.Unlock()
	if admitted {
		return t, true
	}
	defer trace.Begin(ctx, trace.LockWait).End(nil)
	select {
	case <-t.woken:
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	t.stopped = true
	return t, t.admitted
}

func itemOf(c TableCommand) itemID { return itemID{c.Table.ID, string(c.Command.Key)} }

// admitLocked admits a request, or appends it to the queue of its first occupied item.
func (q *itemQueues) admitLocked(t *ticket) bool {
	for i, id := range t.items {
		if waiting, ok := q.occupied[id]; ok {
			for len(waiting) > 0 && waiting[0].stopped {
				waiting = waiting[1:]
			}
			q.occupied[id], t.contended = append(waiting, t), i
			return false
		}
	}
	if q.occupied == nil {
		q.occupied = map[itemID][]*ticket{}
	}
	for _, id := range t.items {
		q.occupied[id] = nil
	}
	t.admitted = true
	close(t.woken)
	return true
}

// leave admits the next requests, and may be repeated. refused has the items whose conditions have failed. All
// requests that wait with one of those go ahead at once, because they will probably fail too, and lock nothing there.
func (q *itemQueues) leave(t *ticket, refused ...itemID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !t.admitted {
		return
	}
	t.admitted = false
	var waiting []*ticket
	for _, id := range t.items {
		waiting = append(waiting, q.occupied[id]...)
		delete(q.occupied, id)
	}
	for _, next := range waiting {
		switch {
		case next.stopped:
		case slices.ContainsFunc(refused, func(id itemID) bool { return slices.Contains(next.items, id) }):
			next.contended = -1
			close(next.woken)
		default:
			q.admitLocked(next)
		}
	}
}
