// Package feed delivers the changes of partitions, in order.
//
// A Client registers named consumers in the change journals of a table. On every node, a Runner
// finds the registrations that the node is responsible for and passes their records to a Sink, at
// least once. Cursors are stored in the partitions. See docs/design/journal.md.
//
// The Runner, and triggers, which follow streams, start and stop their workers with a Scheduler.
//
// Next follows the change log instead, which has no item images.
package feed

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/change"
)

// Next returns at most max changes after a sequence number, oldest first, and
// waits until there is one. It ends with an error of kind storage.NotLeader
// when this peer does not lead its group or stops to, and with the cause of ctx
// when that ends. The error is machine.ErrTrimmed when the change after the
// cursor is no longer kept.
func Next(ctx context.Context, g *group.Group, after uint64, max int) ([]change.Change, error) {
	for {
		// Both are taken before looking, so that no wake-up is missed.
		more, roleChanged := g.Machine().Changed(), g.LeadershipChanged()
		if !g.IsLeader() {
			return nil, g.ErrNotLeader()
		}
		changes, err := g.Machine().Changes(after, max)
		if err != nil || len(changes) > 0 {
			return changes, err
		}
		select {
		case <-more:
		case <-roleChanged:
		case <-g.Done():
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
