package rebalance

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/storage/engine"
)

const (
	// maxLeaderMoves limits the changes of preferred leaders after one poll.
	maxLeaderMoves = 16
	// returnDelay is how long a change of load cannot send a group back to a node that it has left.
	returnDelay = 10 * time.Minute
)

// recentMoves records when groups left nodes.
type recentMoves map[cluster.GroupID]map[cluster.NodeID]time.Time

func (r recentMoves) add(moves []placement.Move, now time.Time) {
	for id, nodes := range r {
		maps.DeleteFunc(nodes, func(_ cluster.NodeID, left time.Time) bool { return now.Sub(left) >= returnDelay })
		if len(nodes) == 0 {
			delete(r, id)
		}
	}
	for _, m := range moves {
		if r[m.Group] == nil {
			r[m.Group] = map[cluster.NodeID]time.Time{}
		}
		r[m.Group][m.From] = now
	}
}

// avoid returns the nodes that a group has left within returnDelay.
func (r recentMoves) avoid(id cluster.GroupID) (nodes []cluster.NodeID) {
	for node, left := range r[id] {
		if time.Since(left) < returnDelay {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// addUsage gives the planner sizes and loads. A new catalog leader waits for them, or its first
// moves would undo its predecessor's.
func (rb *Rebalancer) addUsage(r *placement.Region, s *catalog.State, recent recentMoves) {
	if rb.opts.Load == nil {
		return
	}
	poll := rb.opts.Load.Latest()
	if poll == nil || poll.Period == 0 {
		r.RepairOnly = true
		return
	}
	for i := range r.Eligible {
		reported := poll.Nodes[r.Eligible[i].ID]
		r.Eligible[i].FreeBytes, r.Eligible[i].LowSpace = reported.FreeBytes, reported.SpaceState >= engine.Low
	}
	for i := range r.Groups {
		g := &r.Groups[i]
		g.Usage, g.Avoid = poll.Usage(s.Groups[g.ID]), recent.avoid(g.ID)
	}
}

// spreadLeaders changes preferred leaders, once after each poll. The LeaderBalancer of each node
// carries that out. In a multi-region cluster it would move leaders to other regions, and change the
// latency that clients see.
func (rb *Rebalancer) spreadLeaders(ctx context.Context, s *catalog.State) (changed bool, err error) {
	if rb.opts.MultiRegion || rb.opts.Load == nil {
		return false, nil
	}
	poll := rb.opts.Load.Latest()
	if poll == nil || poll.Period == 0 || poll.Time.Equal(rb.leadersPlanned) {
		return false, nil
	}
	rb.leadersPlanned = poll.Time
	r := rb.placementInput(s, rb.movedLeaders)
	r.Eligible = slices.DeleteFunc(r.Eligible, func(n placement.Node) bool { return r.Stalled[n.ID] })
	for i := range r.Groups {
		g := &r.Groups[i]
		reported := poll.Groups[g.ID]
		g.Frozen = g.Frozen || reported.Leader == "" || reported.Changing
	}
	moves := r.LeaderMoves(maxLeaderMoves)
	if len(moves) == 0 {
		return false, nil
	}
	err = rb.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		for _, m := range moves {
			preferLeader(t, m)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	rb.movedLeaders.add(moves, time.Now())
	rb.opts.Logger.Info("rebalancing leaders", "moves", moves)
	return true, nil
}

// preferLeader records a leader move if it is still valid.
func preferLeader(t *catalog.Txn, m placement.Move) {
	p, ok := t.Partition(m.Group)
	if !ok || p.Splitting() || p.Home() != m.From {
		return
	}
	if to := slices.Index(p.Nodes(), m.To); to > 0 {
		p.Peers[0], p.Peers[to] = p.Peers[to], p.Peers[0]
		t.PutPartition(p)
	}
}
