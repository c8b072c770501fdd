package router

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/trace"
)

// itemQueues orders this node's two-phase commits on the same items, so that only the first competes for their
// locks. It only saves work: a transaction that has waited too long goes ahead. The zero value is ready to use.
type itemQueues struct {
	mu sync.Mutex
	// last has, for each item, a channel that is closed when the last transaction leaves its queue.
	last map[itemID]chan struct{}
}

type itemID struct{ table, key string }

// join appends a transaction to the queues of its items. It returns each item's predecessor, or nil.
// The caller must call leave at least once.
func (q *itemQueues) join(cmds []TableCommand) (ahead []chan struct{}, leave func()) {
	left, items := make(chan struct{}), make([]itemID, len(cmds))
	ahead = make([]chan struct{}, len(cmds))
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last == nil {
		q.last = map[itemID]chan struct{}{}
	}
	for i, c := range cmds {
		items[i] = itemID{c.Table.ID, string(c.Command.Key)}
		ahead[i], q.last[items[i]] = q.last[items[i]], left
	}
	return ahead, sync.OnceFunc(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		for _, id := range items {
			if q.last[id] == left {
				delete(q.last, id)
			}
		}
		close(left)
	})
}

// awaitPredecessors waits until they have left their queues, or the timeout has passed.
func awaitPredecessors(ctx context.Context, ahead []chan struct{}, timeout time.Duration) {
	defer trace.Begin(ctx, trace.LockWait).End(nil)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, left := range ahead {
		if left != nil {
			select {
			case <-left:
			case <-ctx.Done():
			}
		}
	}
}
