package dispatch

import (
	"maps"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// recheckEvery is how often an overdue attempt is checked for a change of leader.
const recheckEvery = 100 * time.Millisecond

// successors finds the new leaders of groups that have no peer on this node. Such a node sees no
// elections, and would wait out attemptTimeout for a leader that has vanished.
type successors struct {
	sync.Mutex
	groups map[cluster.GroupID]*successor
}

type successor struct {
	node             cluster.NodeID
	asked, confirmed time.Time
}

// hasSuccessor reports whether another node than the one a call waits for has just proved to lead
// its group. If none has, it asks the other peers, without waiting for them.
func (d *Dispatcher) hasSuccessor(c *call) bool {
	id := c.target.Group
	found, ask := d.successors.check(id, c.node)
	if !ask {
		return found
	}
	for _, peer := range c.target.Peers {
		if peer.Node == c.node || peer.Node == d.self {
			continue
		}
		// Only a leader with a quorum gets as far as looking at the key of a consistent read.
		d.transport.Call(peer.Node, transport.Client, transport.Read, id, appendGet(nil, []byte{0}, true), time.Second, func(reply []byte, err error) {
			if err == nil && len(reply) > 0 && reply[0] == replyDone || storage.KindOf(err) == storage.WrongPartition {
				d.leaders.Store(id, peer.Node)
				d.successors.confirm(id, peer.Node)
			}
		})
	}
	return false
}

// check reports whether a successor of a node is known, or else whether it is time to ask for one.
func (s *successors) check(id cluster.GroupID, of cluster.NodeID) (found, ask bool) {
	s.Lock()
	defer s.Unlock()
	g := s.groups[id]
	if g == nil {
		if s.groups == nil {
			s.groups = map[cluster.GroupID]*successor{}
		}
		maps.DeleteFunc(s.groups, func(_ cluster.GroupID, old *successor) bool { return time.Since(old.asked) > attemptTimeout })
		g = new(successor)
		s.groups[id] = g
	}
	if g.node != of && time.Since(g.confirmed) <= lookEvery {
		return true, false
	}
	if time.Since(g.asked) < recheckEvery {
		return false, false
	}
	g.asked = time.Now()
	return false, true
}

func (s *successors) confirm(id cluster.GroupID, leader cluster.NodeID) {
	s.Lock()
	defer s.Unlock()
	if g := s.groups[id]; g != nil {
		g.node, g.confirmed = leader, time.Now()
	}
}
