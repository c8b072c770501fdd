package job

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// timeSlice is how long a job keeps its only slot while another job has none.
const timeSlice = 15 * time.Second

// slots shares the nodes' capacity among jobs. A free slot goes to the waiting job that holds the
// fewest, and among those to the one that was served longest ago.
//
// A lane without a slot gets one beyond the node's capacity, so that a destination that stalls
// cannot block other jobs.
type slots struct {
	mu             sync.Mutex
	capacity, used map[cluster.NodeID]int
	lanes          map[lane]int
	waiting        []*claim
	grants         uint64
}

// lane is the work of one node for one Kind.Destination.
type lane struct {
	node        cluster.NodeID
	destination string
}

// share is one job's use of slots. It is guarded by slots.mu.
type share struct {
	held      int
	lastGrant uint64
	// destination is set only while the job neither holds nor awaits a slot.
	destination string
}

func (a *share) precedes(b *share) bool {
	return a.held < b.held || a.held == b.held && a.lastGrant < b.lastGrant
}

type claim struct {
	share   *share
	avoid   cluster.NodeID
	granted chan cluster.NodeID
}

func newSlots() *slots {
	return &slots{capacity: map[cluster.NodeID]int{}, used: map[cluster.NodeID]int{}, lanes: map[lane]int{}}
}

func (s *slots) resize(node cluster.NodeID, capacity int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.capacity[node] = capacity; capacity == 0 {
		delete(s.capacity, node)
	}
	s.grant()
}

// acquire waits for a slot. It takes one on avoid only if no other is free.
func (s *slots) acquire(ctx context.Context, sh *share, avoid cluster.NodeID) (cluster.NodeID, error) {
	c := &claim{share: sh, avoid: avoid, granted: make(chan cluster.NodeID, 1)}
	s.mu.Lock()
	s.waiting = append(s.waiting, c)
	s.grant()
	s.mu.Unlock()
	select {
	case node := <-c.granted:
		return node, nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	s.waiting = slices.DeleteFunc(s.waiting, func(w *claim) bool { return w == c })
	s.mu.Unlock()
	if len(c.granted) > 0 {
		s.release(sh, <-c.granted)
	}
	return "", ctx.Err()
}

func (s *slots) release(sh *share, node cluster.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sh.held--
	s.used[node]--
	s.lanes[lane{node, sh.destination}]--
	s.grant()
}

func (s *slots) grant() {
	full := map[string]bool{} // by destination
	for {
		next := -1
		for i, c := range s.waiting {
			if full[c.share.destination] || next >= 0 && !c.share.precedes(s.waiting[next].share) {
				continue
			}
			if s.freeNode(c) == "" {
				full[c.share.destination] = true
			} else {
				next = i
			}
		}
		if next < 0 {
			return
		}
		c := s.waiting[next]
		s.waiting = slices.Delete(s.waiting, next, next+1)
		node := s.freeNode(c)
		s.lanes[lane{node, c.share.destination}]++
		s.used[node]++
		s.grants++
		c.share.held++
		c.share.lastGrant = s.grants
		c.granted <- node
	}
}

// freeNode returns the least used node with a free slot, or "".
func (s *slots) freeNode(c *claim) (best cluster.NodeID) {
	for node, capacity := range s.capacity {
		free := s.used[node] < capacity || s.lanes[lane{node, c.share.destination}] == 0
		if free && (best == "" || best == c.avoid || node != c.avoid && s.used[node] < s.used[best]) {
			best = node
		}
	}
	return best
}

// shouldYield reports whether a slot's node is leaving, or another job has a better claim to it.
func (s *slots) shouldYield(sh *share, node cluster.NodeID, heldFor time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.capacity[node] == 0 || slices.ContainsFunc(s.waiting, func(c *claim) bool {
		return c.share.held+1 < sh.held || c.share.held == 0 && heldFor >= timeSlice
	})
}
