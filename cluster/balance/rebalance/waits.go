package rebalance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

// A move that has been in progress for slowMoveAfter is reported with the blocker catchingUp.
const (
	slowMoveAfter                   = 15 * time.Minute
	catchingUp    placement.Blocker = "catchingUp"
)

// Waits returns the necessary moves that could not start in the latest round, and the slow ones. It is
// safe for concurrent use.
func (rb *Rebalancer) Waits() []status.MoveWait {
	if waits := rb.waits.Load(); waits != nil {
		return *waits
	}
	return nil
}

// slowMoves notes the moves in progress, and returns those that have taken too long. They are not
// abandoned, because a large partition behind a bandwidth limit takes as long on any target.
func (rb *Rebalancer) slowMoves(r *placement.Region) (waits []placement.Wait) {
	before := rb.moving
	rb.moving = map[placement.Move]time.Time{}
	for i := range r.Groups {
		if g := &r.Groups[i]; len(g.Incoming) > 0 {
			m := placement.Move{Group: g.ID, To: g.Incoming[0]}
			if rb.moving[m] = cmp.Or(before[m], time.Now()); g.Changing && time.Since(rb.moving[m]) >= slowMoveAfter {
				waits = append(waits, placement.Wait{Group: g.ID, Node: g.Outgoing, Blocker: catchingUp})
			}
		}
	}
	return waits
}

// reportWaits publishes one entry for each node and blocker, and logs the beginning of a wait for space.
func (rb *Rebalancer) reportWaits(r *placement.Region, waits []placement.Wait) {
	type cause struct {
		node    cluster.NodeID
		blocker placement.Blocker
	}
	counts, smallest := map[cause]int{}, map[cause]*placement.Group{}
	for _, w := range waits {
		at, _ := slices.BinarySearchFunc(r.Groups, w.Group, func(g placement.Group, id cluster.GroupID) int { return cmp.Compare(g.ID, id) })
		c, g := cause{w.Node, w.Blocker}, &r.Groups[at]
		if counts[c]++; smallest[c] == nil || g.DiskBytes() < smallest[c].DiskBytes() {
			smallest[c] = g
		}
	}
	var report []status.MoveWait
	lackedSpace := rb.lacksSpace
	rb.lacksSpace = false
	for _, c := range slices.SortedFunc(maps.Keys(counts), func(a, b cause) int {
		return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.blocker, b.blocker))
	}) {
		w := status.MoveWait{Node: c.node, Groups: counts[c], Group: smallest[c].ID, Reason: explain(c.blocker, smallest[c])}
		report = append(report, w)
		if c.blocker == placement.NoSpace || c.blocker == placement.PeerLimit {
			if rb.lacksSpace = true; !lackedSpace {
				rb.opts.Logger.Warn("peers cannot move", "peer_node", w.Node, "groups", w.Groups, "reason", w.Reason)
			}
		}
	}
	rb.waits.Store(&report)
}

func explain(blocker placement.Blocker, g *placement.Group) string {
	switch blocker {
	case placement.NoSpace:
		return fmt.Sprintf("no eligible node has enough free space (%v needs %d MiB above the disk's reserve); add disk space or a node", g.ID, 2*g.DiskBytes()>>20+1)
	case placement.PeerLimit:
		return "every eligible node holds as many partitions as its memory allows; raise --memory-mb or add a node"
	case placement.NoTarget:
		return "no eligible node is available; start or add one"
	case placement.NoQuorum:
		return "too few peers are up for a quorum; start their nodes"
	case catchingUp:
		return fmt.Sprintf("the new peer of %v on node %s has not caught up in %.0f minutes; check that node's log, disk and --snapshot-bandwidth",
			g.ID, g.Incoming[0], slowMoveAfter.Minutes())
	default:
		return "a split or an election is in progress"
	}
}
