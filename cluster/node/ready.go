package node

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/storage"
)

// A node that has started is ready when another one may be restarted without harm to
// the groups that both belong to: its own peers have the log, and the other ones,
// too. Until then it asks the other nodes how far they are.
//
// That is about a start, and about a node that has heard of no leader for a while. It
// stays ready when others go: whoever sends requests to nodes that are ready would
// otherwise lose all of them with the first.

const (
	// surveyEvery is how often a node that is not ready asks the others. A peer is behind
	// if it does not have what its leader had a while ago, which is mayLag at most.
	surveyEvery = 250 * time.Millisecond
	mayLag      = 2 * time.Second
	// othersMayTake is how long a node that has everything itself waits for peers
	// elsewhere. A node that is gone for good must not keep it from serving.
	othersMayTake = time.Minute
	// lookEvery is how often a node that is ready looks whether it is cut off, and
	// cutOffAfter how long a peer may not have heard from a leader.
	lookEvery   = 5 * time.Second
	cutOffAfter = 10 * time.Second
)

// readiness is why a node is not ready, nil if it is.
type readiness struct {
	mu  sync.Mutex
	err error
}

func (r *readiness) set(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
}

func (r *readiness) get() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

var errNotCompared = storage.Errorf(storage.Unavailable, "the node does not know yet how far the others are")

// Ready reports why the node should not be counted on, nil when it can be: it holds
// the catalog, every peer that it should hold is there, knows a leader and has what
// the others have, others miss nothing either, and the region was founded once.
func (n *Node) Ready() error {
	s := n.catalog.State()
	if s.Revision == 0 {
		return storage.Errorf(storage.Unavailable, "the catalog of region %s is not known yet", n.config.Region)
	}
	if err := n.apart(s); err != nil {
		return err
	}
	for id, p := range s.Groups {
		if _, ok := p.PeerOn(n.config.ID); !ok {
			continue
		}
		g, ok := n.host.Group(id)
		if !ok {
			return storage.Errorf(storage.Unavailable, "group %s has not started yet", id)
		}
		if _, ok := g.Leader(); !ok {
			if why := n.aside(id); why != "" {
				return storage.Errorf(storage.Unavailable, "%s", why)
			}
			return storage.Errorf(storage.Unavailable, "group %s has no leader", id)
		}
	}
	return n.readiness.get()
}

// watchReadiness keeps the node's readiness up to date.
func (n *Node) watchReadiness() {
	for others := othersMayTake; n.ctx.Err() == nil; others = 0 {
		n.catchUp(others)
		for n.ctx.Err() == nil && !n.cutOff() {
			n.await(nil, lookEvery)
		}
		n.readiness.set(errNotCompared)
		n.await(nil, surveyEvery) // a peer may have all, and yet hear from no leader
	}
}

// catchUp returns when this node's peers have what the others have, and the others
// what this node has or their time is over.
func (n *Node) catchUp(others time.Duration) {
	var had progress
	var asked, complete time.Time // when had was, and since when this node has everything
	for n.ctx.Err() == nil {
		now := n.survey()
		own, theirs := n.behind(n.catalog.State(), had, now)
		if own != nil {
			complete = time.Time{}
			n.readiness.set(own)
		} else {
			if complete.IsZero() {
				complete = time.Now()
			}
			if theirs == nil || time.Since(complete) >= others {
				n.readiness.set(nil)
				return
			}
			n.readiness.set(theirs)
		}
		if time.Since(asked) > mayLag {
			had, asked = now, time.Now()
		}
		n.await(nil, surveyEvery)
	}
}

// progress is how far peers are: what they have applied.
type progress struct {
	peers map[peerOn]uint64
	// leaders is how far the leader of each group is.
	leaders map[cluster.GroupID]uint64
}

type peerOn struct {
	group cluster.GroupID
	node  cluster.NodeID
}

// survey asks all nodes of the region.
func (n *Node) survey() progress {
	p := progress{peers: map[peerOn]uint64{}, leaders: map[cluster.GroupID]uint64{}}
	for _, node := range n.RegionStatus(n.ctx) {
		for _, peer := range node.Peers {
			p.peers[peerOn{peer.Group, node.ID}] = peer.Applied
			if peer.Leads {
				p.leaders[peer.Group] = max(p.leaders[peer.Group], peer.Applied)
			}
		}
	}
	return p
}

// behind says why this node's peers are behind, and why peers of the same groups on
// other nodes are.
func (n *Node) behind(s *catalog.State, had, now progress) (own, others error) {
	for id, p := range s.Groups {
		if _, ok := p.PeerOn(n.config.ID); !ok {
			continue
		}
		leader, known := had.leaders[id]
		if len(p.Peers) == 1 { // which is behind nobody, once it leads
			leader, known = now.leaders[id]
		}
		if !known {
			return errNotCompared, nil
		}
		members, err := n.voters(id)
		if err != nil {
			return err, nil
		}
		for _, peer := range p.Peers {
			applied, there := now.peers[peerOn{id, peer.Node}]
			err = nil
			switch {
			case !there:
				err = fmt.Errorf("group %s misses its peer on node %s", id, peer.Node)
			case !slices.Contains(members, peer):
				err = fmt.Errorf("group %s has not taken in its peer on node %s yet", id, peer.Node)
			case applied < leader:
				err = fmt.Errorf("group %s: the peer on node %s lags %d entries behind", id, peer.Node, leader-applied)
			}
			if err != nil && peer.Node == n.config.ID {
				return err, nil
			}
			if err != nil {
				others = err
			}
		}
	}
	return nil, others
}

// voters are the peers of a group that have a vote, as far as this node has heard.
func (n *Node) voters(id cluster.GroupID) ([]cluster.PeerID, error) {
	g, ok := n.host.Group(id)
	if !ok {
		return nil, storage.Errorf(storage.Unavailable, "group %s has not started yet", id)
	}
	c, err := g.Configuration()
	if err != nil {
		return nil, err
	}
	var voters []cluster.PeerID
	for _, m := range c.Members {
		if m.Voter {
			voters = append(voters, m.Peer)
		}
	}
	return voters, nil
}

// cutOff says whether a peer of this node has not heard from a leader for so long
// that it may have missed much. One that is still to get its first state has no vote,
// and nobody counts on it.
func (n *Node) cutOff() bool {
	return slices.ContainsFunc(n.host.Groups(), func(g *group.Group) bool {
		return g.Machine().Meta().ConfigIndex != 0 && !g.Fresh(cutOffAfter)
	})
}
