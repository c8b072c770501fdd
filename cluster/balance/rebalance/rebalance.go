// Package rebalance starts the moves of peers and leaders that package placement plans, and decommissions nodes.
//
// Peers move when their node is down for long, is decommissioned, has lost its disk, shares a zone
// with another peer, or has more writes, bytes or peers than others. A move
// only changes the catalog; package reconcile carries it out.
package rebalance

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
)

// limits keeps snapshots from saturating any node's disk and network.
var limits = placement.Limits{Total: placement.MaxPartitionsPerTxn, PerNode: 4}

// maxPause is the longest time between two rounds of one leader of the catalog.
const maxPause = 5 * time.Second

// Options configures a Rebalancer.
type Options struct {
	Region string
	// MultiRegion is set in a multi-region cluster of strong tables.
	MultiRegion bool
	// ReplaceAfter is how long a node may be down before its peers move. Zero or less is never.
	ReplaceAfter time.Duration
	Catalog      Catalog
	Host         Host
	Discovery    Discovery
	Topology     Topology
	Status       Status
	// Load may be nil. Peers are then spread by count, and leaders not at all.
	Load   Load
	Logger *slog.Logger
}

// Rebalancer plans peer moves. TrackNodes and Rebalance must be called from one goroutine.
type Rebalancer struct {
	opts    Options
	down    downSince
	blocked blockedReplacement
	needed  atomic.Pointer[func(cluster.NodeID) bool] // see DelayRemoval

	waits atomic.Pointer[[]status.MoveWait]
	// lacksSpace is set while a move waits for disk space or memory.
	lacksSpace bool
	targets    targets
	// silent records since when a node has been missing from every status snapshot.
	silent map[cluster.NodeID]time.Time
	// moving records when each move in progress was first seen.
	moving map[placement.Move]time.Time
	// quietAt is when a round last found no move in progress, or zero if the latest round found one.
	quietAt time.Time

	movedPeers, movedLeaders recentMoves
	// leadersPlanned is the time of the last poll that leaders were planned for.
	leadersPlanned time.Time
}

// New returns a Rebalancer.
func New(o Options) *Rebalancer {
	return &Rebalancer{opts: o, down: downSince{}, movedPeers: recentMoves{}, movedLeaders: recentMoves{}}
}

// downSince records when this node first saw each other node down.
type downSince map[cluster.NodeID]time.Time

func (a downSince) note(s *catalog.State, up map[cluster.NodeID]bool, now time.Time) {
	maps.DeleteFunc(a, func(id cluster.NodeID, _ time.Time) bool { return up[id] || s.Nodes[id] == nil })
	for id := range s.Nodes {
		if _, known := a[id]; !known && !up[id] {
			a[id] = now
		}
	}
}

// TrackNodes notes which nodes are down. Every node calls it, so a new catalog leader knows for how long.
func (rb *Rebalancer) TrackNodes(s *catalog.State) {
	rb.down.note(s, rb.opts.Discovery.Up(), time.Now())
}

// Rebalance starts the next few moves and completes removals.
func (rb *Rebalancer) Rebalance(ctx context.Context, s *catalog.State) error {
	pending, err := rb.renewPeers(ctx, s)
	if pending && !rb.blocked.lasting() {
		return err
	}
	// A replacement may be blocked until an operator acts. Other groups are repaired meanwhile.
	return errors.Join(err, rb.movePeers(ctx, s))
}

func (rb *Rebalancer) movePeers(ctx context.Context, s *catalog.State) error {
	if changed, err := rb.spreadLeaders(ctx, s); changed || err != nil {
		return err // the change starts the next round
	}
	r, removed := rb.placementInput(s, rb.movedPeers), rb.removable(s)
	if plan := r.Plan(placement.Limits{Total: 1}); removed == nil && !rb.needsSnapshot(plan) {
		rb.quietAt, rb.silent, rb.moving = time.Now(), nil, nil
		rb.reportWaits(r, plan.Waits)
		return nil
	}
	snapshot := rb.opts.Status.CollectGroups(ctx, s)
	rb.markBusy(r, snapshot)
	addSnapshot(r, s, snapshot)
	rb.markStarved(r, snapshot)
	plan := r.Plan(limits)
	rb.targets.forgetStalls(plan.Waits)
	rb.reportWaits(r, append(plan.Waits, rb.slowMoves(r)...))
	if rb.quietAt = (time.Time{}); len(plan.Moves) == 0 && len(snapshot.Changing) == 0 {
		rb.quietAt = time.Now()
	}
	if removed != nil && !rb.hasLeftGroups(s, snapshot, removed.Node) {
		removed = nil
	}
	if len(plan.Moves) == 0 && removed == nil {
		return nil
	}
	return rb.commit(ctx, s, snapshot, plan.Moves, removed)
}

// needsSnapshot reports whether a round must ask the nodes, given the plan that it made without them.
// A move in progress may stall, and after a pause another node may have led the catalog and begun one.
func (rb *Rebalancer) needsSnapshot(plan placement.Plan) bool {
	if len(plan.Moves) > 0 || time.Since(rb.quietAt) > maxPause ||
		slices.ContainsFunc(plan.Waits, func(w placement.Wait) bool { return w.Blocker == placement.NoSpace }) {
		return true
	}
	if rb.opts.Load != nil {
		if poll := rb.opts.Load.Latest(); poll != nil {
			for _, g := range poll.Groups {
				if g.Changing {
					return true
				}
			}
		}
	}
	return false
}

// commit records moves and a removal. Each depends only on the records of its group and its target.
func (rb *Rebalancer) commit(ctx context.Context, s *catalog.State, snapshot status.GroupSnapshot, moves []placement.Move, removed *catalog.Departure) error {
	var recorded []placement.Move
	var gone bool
	err := rb.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		recorded = nil
		now := t.State()
		counts := now.PeerCounts()
		for _, m := range moves {
			planned, p := s.Groups[m.Group], now.Groups[m.Group]
			if p == nil || p.Splitting() || !slices.Equal(p.Peers, planned.Peers) || m.To != "" && now.Nodes[m.To] == nil {
				continue
			}
			switch old, ok := outgoing(planned, snapshot); {
			case ok && old.Node == m.To:
				undoMove(t, m, old)
			case now.Leaving(m.To) != nil:
				continue
			case now.Nodes[m.To].CheckPeers(counts[m.To]+1) != nil && !now.ExemptFromPeerLimit(m.Group):
				continue // a table or a split has taken the capacity since the plan
			default:
				movePeer(t, m)
			}
			counts[m.From]--
			counts[m.To]++
			recorded = append(recorded, m)
		}
		gone = removed != nil && removeNode(t, removed)
		return nil
	})
	if err != nil {
		return err
	}
	if gone {
		rb.opts.Logger.Info("node removed from the region", "peer_node", removed.Node)
	}
	if len(recorded) > 0 {
		rb.movedPeers.add(recorded, time.Now())
		rb.opts.Logger.Info("rebalancing peers", "moves", recorded)
	}
	return nil
}

// undoMove assigns the peer that a move was to replace again. The group's leader then removes the new one.
func undoMove(t *catalog.Txn, m placement.Move, old cluster.PeerID) {
	p, _ := t.Partition(m.Group)
	p.Peers[slices.Index(p.Nodes(), m.From)] = old
	t.PutPartition(p)
}

// movePeer records a move if it is still valid. The new peer takes the old one's position, and with
// it the preference for leading.
func movePeer(t *catalog.Txn, m placement.Move) {
	p, ok := t.Partition(m.Group)
	if !ok || p.Splitting() {
		return
	}
	at := slices.IndexFunc(p.Peers, func(peer cluster.PeerID) bool { return peer.Node == m.From })
	if _, taken := p.PeerOn(m.To); at < 0 && m.From != "" || taken && m.To != m.From {
		return
	}
	next := cluster.PeerID{Node: m.To, Replica: p.NextReplica}
	switch {
	case m.To == "":
		p.Peers = slices.Delete(p.Peers, at, at+1)
	case m.From == "":
		p.Peers = append(p.Peers, next)
		p.NextReplica++
	default:
		p.Peers[at] = next
		p.NextReplica++
	}
	t.PutPartition(p)
}
