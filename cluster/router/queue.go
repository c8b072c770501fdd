package router

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

// itemQueues admits one of this node's requests at a time to compete for an item's lock. Queues only save work, and
// safety does not depend on them. The zero value is ready to use.
//
// A request occupies nothing at first, so it does not delay others on its other items. But several busy items may never
// be free together. One that goes from the front of a queue to the front of another therefore takes its items in key order,
// and keeps them until it leaves.
type itemQueues struct {
	mu sync.Mutex
	// occupied has the items in use, each with the requests that wait for it, oldest first.
	occupied map[itemID][]*ticket
	issued   uint64
}

type itemID struct{ table, key string }

// ticket is one request's place in the queues, whose mutex guards it.
type ticket struct {
	number uint64
	cmds   []TableCommand
	// items has the item of each command. The request occupies the first held of them.
	items []itemID
	held  int
	// woken is closed to end the wait, and stopped is set once it has ended.
	woken   chan struct{}
	stopped bool
	// contended is the position of the last item that it has waited for, or -1. It is constant once enter has returned.
	contended int
}

// enter waits until the request has the items of its commands to itself, or the timeout has passed. The commands
// are in key order. The caller must call leave.
func (q *itemQueues) enter(ctx context.Context, sorted []TableCommand, timeout time.Duration) (t *ticket, admitted bool) {
	t = &ticket{cmds: sorted, items: make([]itemID, len(sorted)), woken: make(chan struct{}), contended: -1}
	for i, c := range sorted {
		t.items[i] = itemID{c.Table.ID, string(c.Command.Key)}
	}
	q.mu.Lock()
	if q.issued++; q.occupied == nil {
		q.occupied = map[itemID][]*ticket{}
	}
	t.number = q.issued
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
	t.stopped, t.cmds = true, nil // the ticket may stay in a queue after its request has ended
	return t, t.held == len(t.items)
}

func (q *itemQueues) busyLocked(id itemID) bool {
	_, ok := q.occupied[id]
	return ok
}

// admitLocked admits a request that is new or at the front of a queue, or else queues it for its first busy item.
func (q *itemQueues) admitLocked(t *ticket) bool {
	free := t.held
	for free < len(t.items) && !q.busyLocked(t.items[free]) {
		free++
	}
	admitted := free == len(t.items)
	keep := admitted || t.contended >= 0 && q.isOldestLocked(t, t.items[free])
	for ; keep && t.held < free; t.held++ {
		q.occupied[t.items[t.held]] = nil
	}
	if admitted {
		close(t.woken)
	} else {
		t.contended = free
		q.insertLocked(t)
	}
	return admitted
}

func (q *itemQueues) isOldestLocked(t *ticket, id itemID) bool {
	return !slices.ContainsFunc(q.occupied[id], func(other *ticket) bool { return !other.stopped && other.number < t.number })
}

// insertLocked adds a request to the queue of its contended item.
func (q *itemQueues) insertLocked(t *ticket) {
	id := t.items[t.contended]
	at, _ := slices.BinarySearchFunc(q.occupied[id], t, compareTickets)
	q.occupied[id] = slices.Insert(q.occupied[id], at, t)
}

func compareTickets(a, b *ticket) int { return cmp.Compare(a.number, b.number) }

// leave admits the next requests, and may be repeated. refused has the commands whose conditions have failed. Requests
// with one of those conditions go ahead at once, because they will fail too.
func (q *itemQueues) leave(t *ticket, refused ...TableCommand) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var waiting []*ticket
	for _, id := range t.items[:t.held] {
		waiting = append(waiting, q.occupied[id]...)
		delete(q.occupied, id)
	}
	t.held = 0
	slices.SortFunc(waiting, compareTickets)
	for _, next := range waiting {
		switch {
		case next.stopped:
		case slices.ContainsFunc(refused, next.hasConditionOf):
			next.contended = -1
			close(next.woken)
		case q.busyLocked(next.items[next.contended]):
			q.insertLocked(next)
		default:
			q.admitLocked(next)
		}
	}
}

func (t *ticket) hasConditionOf(c TableCommand) bool {
	i, found := slices.BinarySearchFunc(t.cmds, c, compareItems)
	return found && reflect.DeepEqual(t.cmds[i].Command.Condition, c.Command.Condition)
}
