package dispatch

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// A request waits out an election, like any other brief failure. But a group that has had no leader for longer than
// an election takes has lost its quorum, and requests to it should fail fast. Clients retry on their own, so a
// request that blocked on every attempt would block for minutes in total.

const (
	// electionsTake is how long a group may lack a leader before that counts as an outage.
	electionsTake = 5 * time.Second
	// outageTries is how long a request is still retried during an outage.
	outageTries = 250 * time.Millisecond
	// outageRetention is how long an outage is remembered if the group gets no further requests.
	outageRetention = 10 * time.Second

	// searchFor is how long an eventually consistent read searches for a peer that has heard from its leader. If
	// there is none, searchAgain is the delay before another read searches. Until then, reads use the available
	// state, even if it is stale.
	searchFor   = 500 * time.Millisecond
	searchAgain = 2 * time.Second
)

// outages tracks the groups that have recently failed to respond.
type outages struct {
	// some is set while groups may be non-empty, so that successful calls can skip the lock.
	some atomic.Bool

	sync.Mutex
	groups map[cluster.GroupID]*outage
	// aged holds the groups for which no peer with fresh state was found, and the time of the next search.
	aged map[cluster.GroupID]time.Time
}

// outage is the period during which a group is known to have had no leader.
type outage struct{ since, last time.Time }

// note records the outcome of an attempt that only a leader could answer.
func (d *Dispatcher) note(c *call) {
	o := &d.outages
	answered := c.err == nil || !retryable(c.err)
	if c.anyPeer || answered && !o.some.Load() {
		return
	}
	answered = answered || !d.leaderless(c)
	now := time.Now()
	o.Lock()
	defer o.Unlock()
	if answered {
		delete(o.groups, c.target.Group)
		o.some.Store(len(o.groups) > 0)
		return
	}
	o.some.Store(true)
	known := o.groups[c.target.Group]
	if known == nil || now.Sub(known.last) > outageRetention {
		known = &outage{since: now}
		if o.groups == nil {
			o.groups = make(map[cluster.GroupID]*outage)
		}
		o.groups[c.target.Group] = known
	}
	known.last = now
}

// noteReply ends an outage when the leader replies, even to an attempt that was given up. A removed
// peer never hears of a leader, so its node would otherwise give up on a distant one for ever.
func (o *outages) noteReply(id cluster.GroupID) {
	if !o.some.Load() {
		return
	}
	o.Lock()
	defer o.Unlock()
	delete(o.groups, id)
	o.some.Store(len(o.groups) > 0)
}

// noteHint remembers a leader for the next call, because in an outage this one may be over.
func (d *Dispatcher) noteHint(id cluster.GroupID, leader cluster.NodeID) {
	if leader != "" && d.outages.some.Load() {
		d.leaders.Store(id, leader)
	}
}

// leaderless reports whether a call may have failed because its group has no leader. A slow leader must not count
// as missing, or no request would ever reach it.
func (d *Dispatcher) leaderless(c *call) bool {
	if g, ok := d.peer(c.target.Group); ok {
		_, led := g.Leader()
		return !led
	}
	return c.hint == "" && !c.doubt
}

// hopeless reports whether a call that started at begun should fail, because its group has lost its quorum.
func (d *Dispatcher) hopeless(c *call, begun time.Time) bool {
	if c.anyPeer || time.Since(begun) < outageTries {
		return false
	}
	o := &d.outages
	o.Lock()
	known := o.groups[c.target.Group]
	lasts := known != nil && time.Since(known.last) < outageRetention && time.Since(known.since) > electionsTake
	o.Unlock()
	return lasts && d.leaderless(c)
}

// isAged reports whether to skip the search for a peer with fresher state. It allows one search every searchAgain.
func (o *outages) isAged(id cluster.GroupID) bool {
	o.Lock()
	defer o.Unlock()
	again, aged := o.aged[id]
	if !aged {
		return false
	}
	if now := time.Now(); now.After(again) {
		o.aged[id] = now.Add(searchAgain)
		return false
	}
	return true
}

// setAged records whether a search failed to find a peer with fresh state.
func (o *outages) setAged(id cluster.GroupID, aged bool) {
	o.Lock()
	defer o.Unlock()
	switch {
	case !aged:
		delete(o.aged, id)
	case o.aged == nil:
		o.aged = make(map[cluster.GroupID]time.Time)
		fallthrough
	default:
		o.aged[id] = time.Now().Add(searchAgain)
	}
}
