package transport

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	stallInterval = time.Second
	// stallMisses is the number of consecutive silent intervals that close a connection. Counting
	// intervals instead of time keeps a pause of this process from closing it.
	stallMisses = 3
)

var errStalled = errors.New("the connection has stalled: the node is frozen, or the network drops its packets")

// watch returns errStalled once any lane to the node has stalled, and nil when ctx ends. If only the lane
// with large packets were closed, heartbeats would go on, and keep a leader that cannot commit.
func (l *link) watch(ctx context.Context, meter *Meter) error {
	progress, stalls, misses := meter.Progress(), l.stalled, 0
	select {
	case <-stalls: // that was about an earlier connection
	default:
	}
	tick := time.NewTimer(stallInterval)
	defer tick.Stop()
	for misses < stallMisses {
		select {
		case <-tick.C:
			tick.Reset(stallInterval)
		case <-stalls:
			return errStalled
		case <-ctx.Done():
			return nil
		}
		switch {
		case progress():
			misses = 0
		case misses > 0:
			misses++
		case l.hasCalls():
			// Handlers may take long, but this is answered at once. If the queue is full, its calls serve as well.
			_ = l.add(&call{method: ping, done: func([]byte, error) {}}, stallMisses*stallInterval, Verdict{})
			misses++
		}
	}
	l.t.closeLanes(l.to)
	return errStalled
}

func (o *outbox) hasCalls() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.mu.calls) > 0
}

func (t *Transport) closeLanes(to cluster.NodeID) {
	for lane := range lanes {
		if o := (*t.outboxes.Load())[linkKey{to, lane}]; o != nil {
			loop.Signal(o.stalled)
		}
	}
}
