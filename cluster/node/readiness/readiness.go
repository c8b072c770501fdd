// Package readiness decides when a node reports ready: when another node can be restarted safely,
// because all peers of this node's groups have caught up.
//
// Progress is compared after a start and after losing contact with a leader. A node stays ready
// when others stop; otherwise one failure would take all nodes out of the load balancer.
//
// Tables do not need the system table. Its peers must catch up like others, but the lack of a
// leader there counts only as another node's failure. A table that damage has left without a leader does
// not count at all, so that the node goes on serving the others.
package readiness

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// collectInterval is how often a node that is not ready polls the others. With many groups it waits
	// collectIntervalPerGroup for each, because the answers list them all and share a lane with votes.
	collectInterval         = 250 * time.Millisecond
	collectIntervalPerGroup = 500 * time.Microsecond
	// maxLag is the age of the leader's applied index that peers must have reached.
	maxLag = 2 * time.Second
	// remoteTimeout bounds the wait for other nodes' peers, which may be gone for good.
	remoteTimeout = time.Minute
	// checkInterval is how often a ready node checks for peers without leader contact for leaderTimeout.
	checkInterval = 5 * time.Second
	leaderTimeout = 10 * time.Second
)

var errNotCompared = storage.Errorf(storage.Unavailable, "the node has not yet compared its progress with the other nodes")

// Options configures a Monitor.
type Options struct {
	ID       cluster.NodeID
	Region   string
	Catalog  Catalog
	Host     Host
	Repairer Repairer
	Gate     Gate
	Status   Status
}

// Monitor tracks a node's readiness.
type Monitor struct {
	opts Options
	mu   sync.Mutex
	// lag is the result of the last comparison, nil if all had caught up.
	lag error
}

// New returns a Monitor.
func New(o Options) *Monitor {
	return &Monitor{opts: o, lag: errNotCompared}
}

func (mon *Monitor) setLag(err error) {
	mon.mu.Lock()
	defer mon.mu.Unlock()
	mon.lag = err
}

// Ready returns why the node is not ready, or nil.
func (mon *Monitor) Ready() error {
	s := mon.opts.Catalog.State()
	if s.Revision == 0 {
		return storage.Errorf(storage.Unavailable, "the catalog of region %s is not known yet", mon.opts.Region)
	}
	if err := mon.opts.Gate.CheckSplitBrain(s); err != nil {
		return err
	}
	for id, p := range s.Groups {
		if _, ok := p.PeerOn(mon.opts.ID); !ok || s.IsSystemGroup(id) {
			continue
		}
		g, ok := mon.opts.Host.Group(id)
		if !ok {
			return storage.Errorf(storage.Unavailable, "group %s has not started yet", id)
		}
		if _, ok := g.Leader(); !ok && !damagedTable(g) {
			if why := mon.opts.Repairer.Explain(id); why != "" {
				return storage.Errorf(storage.Unavailable, "%s", why)
			}
			return storage.Errorf(storage.Unavailable, "group %s has no leader", id)
		}
	}
	mon.mu.Lock()
	defer mon.mu.Unlock()
	return mon.lag
}

// Run keeps the readiness current until ctx ends.
func (mon *Monitor) Run(ctx context.Context) {
	for others := remoteTimeout; ctx.Err() == nil; others = 0 {
		mon.catchUp(ctx, others)
		for ctx.Err() == nil && !mon.cutOff() {
			loop.Sleep(ctx, checkInterval)
		}
		mon.setLag(errNotCompared)
		loop.Sleep(ctx, collectInterval) // a peer can be up to date and still have no leader
	}
}

// catchUp returns once the local peers have caught up, and the remote ones have too or others has
// elapsed. An election does not restart that wait: with many groups there is one every minute.
func (mon *Monitor) catchUp(ctx context.Context, others time.Duration) {
	var had progress
	var asked, complete time.Time // when had was sampled; when the local peers first were up to date
	for ctx.Err() == nil {
		now := mon.collectProgress(ctx)
		s := mon.opts.Catalog.State()
		own, theirs := mon.behind(s, had, now)
		if own != nil {
			mon.setLag(own)
		} else {
			if complete.IsZero() {
				complete = time.Now()
			}
			if theirs == nil || time.Since(complete) >= others {
				mon.setLag(nil)
				return
			}
			mon.setLag(theirs)
		}
		if time.Since(asked) > maxLag {
			had, asked = now, time.Now()
		}
		loop.Sleep(ctx, max(collectInterval, time.Duration(len(s.Groups))*collectIntervalPerGroup))
	}
}

// progress holds applied indexes.
type progress struct {
	peers map[peerOn]uint64
	// leaders is the applied index of each group's leader.
	leaders map[cluster.GroupID]uint64
}

type peerOn struct {
	group cluster.GroupID
	node  cluster.NodeID
}

// collectProgress asks all nodes of the region.
func (mon *Monitor) collectProgress(ctx context.Context) progress {
	p := progress{peers: map[peerOn]uint64{}, leaders: map[cluster.GroupID]uint64{}}
	for _, node := range mon.opts.Status.Region(ctx) {
		for _, peer := range node.Peers {
			p.peers[peerOn{peer.Group, node.ID}] = peer.Applied
			if peer.Leads {
				p.leaders[peer.Group] = max(p.leaders[peer.Group], peer.Applied)
			}
		}
	}
	return p
}

// behind returns why a local peer lags, and why a remote peer of the same groups does.
func (mon *Monitor) behind(s *catalog.State, had, now progress) (own, others error) {
	for id, p := range s.Groups {
		if _, ok := p.PeerOn(mon.opts.ID); !ok {
			continue
		}
		if _, led := now.leaders[id]; !led {
			if g, ok := mon.opts.Host.Group(id); ok && damagedTable(g) {
				continue
			}
		}
		leader, known := had.leaders[id]
		if len(p.Peers) == 1 { // a sole peer is up to date once it leads
			leader, known = now.leaders[id]
		}
		if !known && s.IsSystemGroup(id) {
			others = fmt.Errorf("group %s, the system table, has no leader", id)
			continue
		}
		if !known {
			return errNotCompared, nil
		}
		members, err := mon.opts.Status.Voters(id)
		if err != nil {
			return err, nil
		}
		for _, peer := range p.Peers {
			applied, there := now.peers[peerOn{id, peer.Node}]
			err = nil
			switch {
			case !there:
				err = fmt.Errorf("group %s: the peer on node %s is not running", id, peer.Node)
			case !slices.Contains(members, peer):
				err = fmt.Errorf("group %s has not promoted its peer on node %s to voter yet", id, peer.Node)
			case applied < leader:
				err = fmt.Errorf("group %s: the peer on node %s lags %d entries behind", id, peer.Node, leader-applied)
			}
			if err != nil && peer.Node == mon.opts.ID {
				return err, nil
			}
			if err != nil {
				others = err
			}
		}
	}
	return nil, others
}

// cutOff reports whether a local peer has lost contact with its leader. Peers that await their
// first snapshot have no vote and do not count.
func (mon *Monitor) cutOff() bool {
	s := mon.opts.Catalog.State()
	return slices.ContainsFunc(mon.opts.Host.Groups(), func(g *group.Group) bool {
		return !s.IsSystemGroup(g.ID()) && g.Machine().Meta().ConfigIndex != 0 && !damagedTable(g) && !g.Fresh(leaderTimeout)
	})
}

// damagedTable reports whether a damaged file keeps the local peer of a table out of service.
func damagedTable(g *group.Group) bool { return g.Damage() != nil && g.ID() != cluster.CatalogGroup }
