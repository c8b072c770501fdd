package host

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// peerSet holds the running peers of a node, and the slot of each group. The zero value has no peers.
type peerSet struct {
	mu struct {
		sync.RWMutex
		closed  bool
		running map[cluster.GroupID]*group.Group
		ordered []*group.Group // running, by group
		slots   map[cluster.GroupID]*slot
	}
}

func (ps *peerSet) init() {
	ps.mu.running = make(map[cluster.GroupID]*group.Group)
	ps.mu.slots = make(map[cluster.GroupID]*slot)
}

func (ps *peerSet) get(id cluster.GroupID) (*group.Group, bool) {
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	g, ok := ps.mu.running[id]
	return g, ok
}

func (ps *peerSet) all() []*group.Group {
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	return slices.Clone(ps.mu.ordered)
}

// positionLocked returns where a group is or belongs in ps.mu.ordered, and whether it is there.
func (ps *peerSet) positionLocked(id cluster.GroupID) (int, bool) {
	return slices.BinarySearchFunc(ps.mu.ordered, id, func(g *group.Group, id cluster.GroupID) int { return cmp.Compare(g.ID(), id) })
}

// add lists a group among those that run.
func (ps *peerSet) add(g *group.Group) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.mu.running[g.ID()] = g
	if at, found := ps.positionLocked(g.ID()); found {
		ps.mu.ordered[at] = g
	} else {
		ps.mu.ordered = slices.Insert(ps.mu.ordered, at, g)
	}
}

// remove takes a group out of those that run.
func (ps *peerSet) remove(id cluster.GroupID) (*group.Group, bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	g, ok := ps.mu.running[id]
	delete(ps.mu.running, id)
	if at, found := ps.positionLocked(id); found {
		ps.mu.ordered = slices.Delete(ps.mu.ordered, at, at+1)
	}
	return g, ok
}

// slot returns the slot of a group, an error when the host is closed.
func (ps *peerSet) slot(id cluster.GroupID) (*slot, error) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.mu.closed {
		return nil, errClosed
	}
	s, ok := ps.mu.slots[id]
	if !ok {
		s = &slot{lifecycle: make(lock, 1)}
		ps.mu.slots[id] = s
	}
	return s, nil
}

// enter begins work on this node's peer of a group. leave ends it.
func (ps *peerSet) enter(id cluster.GroupID) (leave func(), err error) {
	s, err := ps.slot(id)
	if err != nil {
		return nil, err
	}
	s.lifecycle.Lock()
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	if ps.mu.closed {
		s.lifecycle.Unlock()
		return nil, errClosed
	}
	return s.lifecycle.Unlock, nil
}

// ifCurrent enters the slot of a peer and calls f, unless the peer has been stopped or restarted.
func (ps *peerSet) ifCurrent(p prepared, f func(*group.Group)) {
	leave, err := ps.enter(p.id)
	if err != nil {
		return // the host is closed
	}
	defer leave()
	if g, ok := ps.get(p.id); ok && g.Machine() == p.partition {
		f(g)
	}
}

// closeSlots refuses further work on peers, and waits for the work in progress.
func (ps *peerSet) closeSlots() {
	ps.mu.Lock()
	ps.mu.closed = true
	slots := maps.Clone(ps.mu.slots)
	ps.mu.Unlock()
	for _, s := range slots {
		s.lifecycle.Lock()
		//lint:ignore SA2001 the lock is taken only to wait for its holder
		s.lifecycle.Unlock()
	}
}

// removeAll empties the set, and returns the peers that it held.
func (ps *peerSet) removeAll() []*group.Group {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	groups := ps.mu.ordered
	ps.mu.running, ps.mu.ordered = make(map[cluster.GroupID]*group.Group), nil
	return groups
}

// slot serialises what happens to this node's peer of a group.
type slot struct {
	// lifecycle is held while the peer is made, started, replaced or destroyed.
	lifecycle lock
	// install is held while a snapshot is received.
	install sync.Mutex
	// outOfSpace is when a snapshot last ran out of disk space midway, and outOfSpaceAgain says that another
	// had done so shortly before. install guards both.
	outOfSpace      time.Time
	outOfSpaceAgain bool
	// filling is set while chunks arrive, and spoiled if a damaged file has lost some of them.
	filling, spoiled atomic.Bool
	// damagedSender is the node whose snapshot did not match its counts, until another is installed.
	damagedSender atomic.Pointer[cluster.NodeID]
}

// lock is a mutex that can be held for seconds: to wait for it is to wait in
// the sense of testing/synctest, where time goes on meanwhile.
type lock chan struct{}

func (l lock) Lock()   { l <- struct{}{} }
func (l lock) Unlock() { <-l }

func (l lock) TryLock() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}
