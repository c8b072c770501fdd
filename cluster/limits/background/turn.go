package background

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Every peer applies each step of a backfill, so the steps of many partitions at once would occupy all CPUs.
const (
	// cpusPerTurn is for how many CPUs a node runs one step at a time.
	cpusPerTurn = 4
	// maxTurn is how long a step keeps its turn. A longer one is waiting, perhaps for a quorum. It is
	// less than the pause at the default floor, so turns take nothing from that.
	maxTurn = 20 * time.Millisecond
)

// AwaitTurn waits until a step of the class Indexes may run beside clients: the previous one has ended, and is paid for.
// Each wait takes at most limit. If ok, the caller calls end after it has charged its step. Steps do not take turns if the operator has raised the floor.
func (b *Budget) AwaitTurn(ctx context.Context, limit time.Duration) (end func(), ok bool) {
	b.mu.Lock()
	raised := b.bounds().Min > DefaultFloor
	b.mu.Unlock()
	if raised {
		return func() {}, true
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case b.turns <- struct{}{}:
	case <-timer.C:
		return nil, false
	case <-ctx.Done():
		return nil, false
	}
	b.mu.Lock()
	owed := b.accounts[Indexes].owed(time.Now())
	b.mu.Unlock()
	if owed > 0 { // the caller has paid for its own last step, so it need not wait for all of this
		loop.Sleep(ctx, min(owed, limit))
	}
	release := sync.OnceFunc(func() { <-b.turns })
	expiry := time.AfterFunc(maxTurn, release)
	return func() { expiry.Stop(); release() }, true
}
