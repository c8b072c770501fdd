package rebalance

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport/reach"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// maxTransfers limits leadership transfers per round, so that they are spread out when a node returns.
	maxTransfers = 8
	// moveTimeout bounds one transfer. The group's requests wait meanwhile.
	moveTimeout = 500 * time.Millisecond
	// maxLag is how many entries the target of a transfer may lag.
	maxLag = 100
)

// LeaderBalancerOptions configures a LeaderBalancer.
type LeaderBalancerOptions struct {
	ID         cluster.NodeID
	Region     string
	Links      func() *reach.View
	Leaders    placement.LeadTuning
	Catalog    Catalog
	Host       Host
	Dispatcher Dispatcher
	Discovery  Discovery
	Logger     *slog.Logger
}

// LeaderBalancer transfers leadership to the node that gets a group's requests, or to its preferred
// node, and away from a slow disk or a broken link.
type LeaderBalancer struct {
	opts LeaderBalancerOptions
	// mu guards changes of groups. Only Run makes them.
	mu     sync.Mutex
	groups map[cluster.GroupID]*ledGroup
}

// NewLeaderBalancer returns a LeaderBalancer.
func NewLeaderBalancer(o LeaderBalancerOptions) *LeaderBalancer {
	return &LeaderBalancer{opts: o}
}

// ledGroup is a group that this node leads, in one term.
type ledGroup struct {
	term    uint64
	leading *placement.Leading
	// requests are those since the last round, by the node that they came from.
	requests map[cluster.NodeID]int
	// total counts the requests of the term, and followed is placement.Leading.Followed.
	total    uint64
	followed bool
	// better lists the better connected peers, and rounds is for how many rounds there have been any.
	// waitRounds is how many must pass before the next attempt.
	better             []cluster.PeerID
	rounds, waitRounds int
}

// Demand returns how many writes and consistent reads a group has served since this node began to
// lead it, and whether this node's clients keep the leader here.
func (lb *LeaderBalancer) Demand(id cluster.GroupID) (requests uint64, followed bool) {
	lb.mu.Lock()
	defer lb.mu.Unlock()
	if l := lb.groups[id]; l != nil {
		return l.total, l.followed
	}
	return 0, false
}

// Run balances leaders until ctx ends.
func (lb *LeaderBalancer) Run(ctx context.Context) {
	for range loop.Ticks(ctx, placement.LeadEvery) {
		lb.balance(ctx)
	}
}

// balance runs one round.
func (lb *LeaderBalancer) balance(ctx context.Context) {
	now := time.Now()
	groups := lb.refresh(now)
	s := lb.opts.Catalog.State()
	groups = lb.leaveBrokenLinks(ctx, s, groups)
	up := lb.opts.Discovery.Up()
	if lb.opts.Host.SlowNode(lb.opts.ID) {
		lb.handOver(ctx, groups, "a slow disk", slowTimeout, func(g *group.Group) (cluster.PeerID, bool) { return lb.healthySuccessor(ctx, s, up, g) })
		return
	}
	moves := 0
	for _, g := range groups {
		p, known := s.Groups[g.ID()]
		if !known || len(p.Peers) < 2 {
			continue
		}
		candidates := slices.DeleteFunc(p.Nodes(), func(id cluster.NodeID) bool {
			return !up[id] || lb.opts.Host.TightNode(id) || lb.opts.Host.SlowNode(id) || s.AvoidsLeading(id, p) || lb.WorseConnected(s, p, id)
		})
		l := lb.groups[g.ID()]
		to, why, move := l.leading.Look(now, l.requests, p.Home(), candidates)
		// A new leader would have to count the partition again, or send the snapshot from the start.
		move = move && !p.Splitting() && !g.SendsSnapshot()
		if s.AvoidsLeading(lb.opts.ID, p) {
			to, why, move = l.leading.Relieve(candidates)
		}
		if !move || moves == maxTransfers || ctx.Err() != nil {
			continue
		}
		moves++
		if err := lb.transfer(ctx, g, p, to); errors.Is(err, host.ErrSlowDisk) {
			l.leading.Failed(now) // that node reports it
		} else if err != nil {
			l.leading.Failed(now)
			lb.opts.Logger.Info("failed to transfer leadership; will retry", "group", g.ID(), "to", to, "because", why, "error", err)
		} else {
			lb.opts.Logger.Info("transferred leadership", "group", g.ID(), "to", to, "because", why)
		}
	}
}

// refresh updates the request counts and returns the groups that this node leads.
func (lb *LeaderBalancer) refresh(now time.Time) []*group.Group {
	groups := lb.opts.Host.Groups()
	lb.mu.Lock()
	defer lb.mu.Unlock()
	before := lb.groups
	lb.groups = make(map[cluster.GroupID]*ledGroup, len(before))
	groups = slices.DeleteFunc(groups, func(g *group.Group) bool {
		term, leads := g.Leading()
		if !leads {
			return true
		}
		l := before[g.ID()]
		if l == nil || l.term != term {
			l = &ledGroup{term: term, leading: placement.NewLeading(lb.opts.ID, now, lb.opts.Leaders)}
		}
		l.requests, l.followed = nil, l.leading.Followed(now)
		lb.groups[g.ID()] = l
		return false
	})
	for origin, count := range lb.opts.Dispatcher.Demand() {
		l := lb.groups[origin.Group]
		if l == nil {
			continue
		}
		if l.requests == nil {
			l.requests = make(map[cluster.NodeID]int, 1)
		}
		l.requests[origin.From] += count
		l.total += uint64(count)
	}
	return groups
}

// transfer hands leadership to another node, unless its peer lags and would delay requests.
func (lb *LeaderBalancer) transfer(ctx context.Context, g *group.Group, p *catalog.Partition, to cluster.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	peer, _ := p.PeerOn(to)
	remote, err := lb.opts.Host.Status(ctx, g.ID(), peer)
	if err != nil {
		return err
	}
	if remote.SlowDisk {
		return host.ErrSlowDisk
	}
	if remote.LastIndex+maxLag < g.LastIndex() {
		return storage.Errorf(storage.Unavailable, "the target peer lags %d entries behind", g.LastIndex()-remote.LastIndex)
	}
	return g.TransferLeadership(ctx, peer)
}
