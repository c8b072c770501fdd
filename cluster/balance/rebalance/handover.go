package rebalance

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

const (
	// maxHandovers limits concurrent transfers away from a slow disk or a broken link.
	maxHandovers = 256
	// slowTimeout bounds a transfer from a slow disk. It mostly waits for two syncs: the one under way,
	// and that of the group's last batch.
	slowTimeout = 10 * time.Second
	// linkTimeout bounds a transfer from a broken link, which takes a few round trips between regions.
	linkTimeout = 3 * time.Second
	// confirmRounds is how many rounds in a row must find a better connected peer. It doubles with each
	// attempt, up to maxConfirmRounds, because requests wait while a transfer fails.
	confirmRounds    = 2
	maxConfirmRounds = 32
)

// handOver transfers the leadership of all groups that have a successor.
func (lb *LeaderBalancer) handOver(ctx context.Context, groups []*group.Group, cause string, timeout time.Duration, successor func(*group.Group) (cluster.PeerID, bool)) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var moved, failed int
	var lastErr error
	slots := make(chan struct{}, maxHandovers)
	for _, g := range groups {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			to, ok := successor(g)
			if !ok {
				return
			}
			err := g.TransferLeadershipWithin(ctx, to, timeout)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed, lastErr = failed+1, err
			} else {
				moved++
			}
		})
	}
	wg.Wait()
	if moved > 0 {
		lb.opts.Logger.Info("transferred leadership away from "+cause, "groups", moved)
	}
	if failed > 0 && ctx.Err() == nil {
		lb.opts.Logger.Info("failed to transfer leadership away from "+cause+"; will retry", "groups", failed, "error", lastErr)
	}
}

// leaveBrokenLinks hands over the groups that have a better connected peer, and returns the others.
func (lb *LeaderBalancer) leaveBrokenLinks(ctx context.Context, s *catalog.State, groups []*group.Group) (rest []*group.Group) {
	var leaving []*group.Group
	for _, g := range groups {
		l := lb.groups[g.ID()]
		if l.better = lb.betterConnected(s, g); len(l.better) == 0 {
			l.rounds, l.waitRounds = 0, 0
			rest = append(rest, g)
		} else if l.rounds++; l.rounds >= max(l.waitRounds, confirmRounds) {
			leaving = append(leaving, g)
		}
	}
	lb.handOver(ctx, leaving, "a broken link", linkTimeout, func(g *group.Group) (cluster.PeerID, bool) {
		l := lb.groups[g.ID()]
		for _, peer := range l.better {
			if lb.current(ctx, g, peer) {
				l.rounds, l.waitRounds = 0, min(max(2*l.waitRounds, confirmRounds), maxConfirmRounds)
				return peer, true
			}
		}
		return cluster.PeerID{}, false
	})
	return rest
}

// betterConnected lists the voters that reach more than this node does, the best first. It includes
// a witness, which leads when it must.
func (lb *LeaderBalancer) betterConnected(s *catalog.State, g *group.Group) (peers []cluster.PeerID) {
	p, known := s.Groups[g.ID()]
	if !known {
		return nil
	}
	view, regions := lb.opts.Links(), lb.remoteRegions(s, p)
	if !view.Impaired(regions) {
		return nil
	}
	members, err := g.Members()
	if err != nil {
		return nil
	}
	voters := map[cluster.NodeID]cluster.PeerID{}
	var preferred, avoided []cluster.NodeID
	for i := range members {
		// Groups start at different members, which spreads them over equally good nodes.
		m := members[(i+int(uint64(g.ID())%uint64(len(members))))%len(members)]
		if !m.Voter {
			continue
		}
		if voters[m.Peer.Node] = m.Peer; s.AvoidsLeading(m.Peer.Node, p) {
			avoided = append(avoided, m.Peer.Node)
		} else {
			preferred = append(preferred, m.Peer.Node)
		}
	}
	for _, id := range view.Better(append(preferred, avoided...), regions) {
		if !lb.opts.Host.TightNode(id) && !lb.opts.Host.SlowNode(id) {
			peers = append(peers, voters[id])
		}
	}
	return peers
}

// remoteRegions lists the regions to which a group's leader sends.
func (lb *LeaderBalancer) remoteRegions(s *catalog.State, p *catalog.Partition) (regions []string) {
	if p.Group == cluster.CatalogGroup {
		return lb.opts.Links().Regions()
	}
	if t, ok := s.TableByID(p.TableID); ok && t.Global != nil {
		for name, member := range t.Global.Members {
			if member.Present && name != lb.opts.Region {
				regions = append(regions, name)
			}
		}
	}
	return regions
}

// WorseConnected reports whether a node should not take a group from this one because of its links.
func (lb *LeaderBalancer) WorseConnected(s *catalog.State, p *catalog.Partition, id cluster.NodeID) bool {
	return lb.opts.Links().Worse(id, lb.remoteRegions(s, p))
}

// current reports whether a peer answers, has a healthy disk and does not lag.
func (lb *LeaderBalancer) current(ctx context.Context, g *group.Group, peer cluster.PeerID) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	last := g.LastIndex()
	remote, err := lb.opts.Host.Status(ctx, g.ID(), peer)
	return err == nil && !remote.SlowDisk && remote.LastIndex+maxLag >= last
}

// healthySuccessor picks a group's next leader. There is none unless the other voters with healthy
// disks are a quorum: commits would still wait for a slow disk, and an election that needs the vote
// of one may time out again and again.
func (lb *LeaderBalancer) healthySuccessor(ctx context.Context, s *catalog.State, up map[cluster.NodeID]bool, g *group.Group) (cluster.PeerID, bool) {
	p, known := s.Groups[g.ID()]
	members, err := g.Members()
	if !known || err != nil {
		return cluster.PeerID{}, false
	}
	members = slices.DeleteFunc(slices.Clone(members), func(m group.Member) bool { return !m.Voter })
	quorum := len(members)/2 + 1
	members = slices.DeleteFunc(members, func(m group.Member) bool {
		return m.Peer == g.Peer() || !up[m.Peer.Node] || lb.opts.Host.SlowNode(m.Peer.Node)
	})
	if len(members) < quorum {
		return cluster.PeerID{}, false
	}
	var candidates []cluster.PeerID
	for _, m := range members {
		if !lb.current(ctx, g, m.Peer) {
			continue
		}
		quorum--
		if !lb.opts.Host.TightNode(m.Peer.Node) && !s.AvoidsLeading(m.Peer.Node, p) && !lb.WorseConnected(s, p, m.Peer.Node) {
			candidates = append(candidates, m.Peer)
		}
	}
	if quorum > 0 || len(candidates) == 0 {
		return cluster.PeerID{}, false
	}
	if home, _ := p.PeerOn(p.Home()); slices.Contains(candidates, home) {
		return home, true
	}
	return candidates[rand.IntN(len(candidates))], true
}
