package host

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// A node that restarts with thousands of groups would send rollback checks and pre-votes faster than
// the other nodes answer them, until all time out. Such a node runs only a few checks at a time.
// It also suspends Raft's election timers, so that the checks start the elections at the same pace.
const (
	// pacedGroups is the number of groups above which a start is paced.
	pacedGroups = 2 * startBurst
	// pollSlots is how many polls run at a time. One that waits for an unreachable voter gives up
	// its slot after maxSlotTime.
	pollSlots   = 32
	maxSlotTime = 250 * time.Millisecond
	// minSlotTime limits the rate of polls that fail at once.
	minSlotTime = 25 * time.Millisecond
)

// pollPacer admits the polls of all guards in order of arrival.
type pollPacer struct {
	enabled atomic.Bool
	slots   chan struct{}
}

// paceFor decides whether polls are paced, given how many groups the node starts with.
func (vp *voterPoller) paceFor(groups int) { vp.pacer.enabled.Store(groups > pacedGroups) }

// pacedPoll is pollVoters at the pace that the node allows.
func (vp *voterPoller) pacedPoll(ctx context.Context, g *group.Group, p *rollbackGuard) {
	pacer := &vp.pacer
	if !pacer.enabled.Load() || g.ID() == cluster.CatalogGroup {
		vp.pollVoters(ctx, g, p)
		return
	}
	awaitsElection := func() bool { return p.eager.Load() && !known(g) }
	g.DeferElections(awaitsElection())
	queued := time.Now()
	select {
	case pacer.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	// The wait for a first reply starts now. Only half of the time in the queue counts toward
	// eagerFor, so that the preferred candidate gets another turn before Raft's timers take over.
	admitted := time.Now()
	if !p.state.Load().quorumReplied {
		p.since = p.since.Add(admitted.Sub(queued))
	}
	if !p.freed.IsZero() {
		p.freed = p.freed.Add(admitted.Sub(queued) / 2)
	}
	release := sync.OnceFunc(func() { <-pacer.slots })
	timer := time.AfterFunc(maxSlotTime, release)
	if current, _ := vp.running(g.ID()); current == g {
		vp.pollVoters(ctx, g, p)
	}
	timer.Reset(minSlotTime - time.Since(admitted))
	g.DeferElections(awaitsElection())
}
