package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// phaseFaults applies the events of a plan of DrawPhases, waits for its phase, and injects its fault.
var phaseFaults = &workloadKind{
	name: "fault in a phase",
	build: func(s *simulation) workload {
		r := &phaseRun{simulation: s, choices: randomFor(s.plan.Seed, "fault in a phase")}
		return workload{faults: r.run}
	},
}

type phaseRun struct {
	*simulation
	choices *rand.Rand
}

// phaseSite is the peer that has reached a phase, with its machine and its regional or embedded node.
type phaseSite struct {
	*Node
	member *node.Node
	peer   *group.Group
}

func (r *phaseRun) run(ctx context.Context) error {
	defer r.loss.intercept(nil)
	for _, n := range r.Regions[0].inService() { // for the rollbacks
		if err := n.Copy(); err != nil {
			return err
		}
	}
	if err := r.weather(ctx, r.plan.Events); err != nil {
		return err
	}
	site, err := r.awaitPhase(ctx)
	if err != nil {
		return err
	}
	r.log.Notef("%v at %s is in the phase %q: %s", site.peer.ID(), site.host, r.plan.phase.name, r.plan.phaseFault.name)
	return r.plan.phaseFault.inject(r, ctx, site)
}

// awaitPhase inspects the peers whenever a node sends a message, and so returns before that message arrives.
func (r *phaseRun) awaitPhase(ctx context.Context) (phaseSite, error) {
	ctx, cancel := context.WithTimeout(ctx, strongPatience)
	defer cancel()
	sent := make(chan struct{}, 1)
	r.loss.intercept(func(transport.Message) bool {
		loop.Signal(sent)
		return false
	})
	for loop.Wait(ctx, glance, sent) {
		for _, n := range r.nodes() {
			if site, ok := r.findSite(n); ok {
				return site, nil
			}
		}
	}
	return phaseSite{}, fmt.Errorf("no peer has reached the phase %q: %w", r.plan.phase.name, context.Cause(ctx))
}

func (r *phaseRun) findSite(n *Node) (phaseSite, bool) {
	p := n.process()
	if p == nil {
		return phaseSite{}, false
	}
	for _, member := range p.server.Clusters().Nodes() {
		for _, g := range member.Host().Groups() {
			t, ok := member.Catalog().State().TableByID(g.Machine().Meta().Table)
			if ok && slices.Contains([]string{Ledger, Orders, Accounts}, t.Name) && r.plan.phase.reached(p, t, g) {
				return phaseSite{n, member, g}, true
			}
		}
	}
	return phaseSite{}, false
}

// event returns a step that applies an event to a machine or its region.
func (r *phaseRun) event(kind Kind, n *Node) step {
	return func(ctx context.Context) error {
		return r.Apply(ctx, Event{At: time.Since(r.stormBegan), Kind: kind, Region: n.region.index, Node: n.index})
	}
}

// wait returns a step that takes between d and twice as long.
func (r *phaseRun) wait(d time.Duration) step {
	return func(ctx context.Context) error { return r.pause(ctx, d+upTo(r.choices, d)) }
}

// awaitTrigger waits for the start of a fault that depends on the traffic, and logs if it never starts.
func (r *phaseRun) awaitTrigger(ctx context.Context, fault string, timeout time.Duration, started <-chan struct{}) {
	select {
	case <-started:
	case <-ctx.Done():
	case <-time.After(timeout):
		r.log.Notef("%s was not triggered within %v", fault, timeout)
	}
}

// shutDown stops the process without draining it. If the peer is replaying its log, that happens during a
// slow read. The peers stop first, because their work takes no virtual time and would be done before their turn.
func (r *phaseRun) shutDown(ctx context.Context, at phaseSite) error {
	if backlog := applyBacklog(at.peer); backlog > applyBatch {
		r.awaitTrigger(ctx, "the slow read", attemptTimeout, at.disk.slow.holdRead(applyBatch+r.choices.Int64N(backlog)))
	}
	closed := errors.Join(loop.Map(at.member.Host().Groups(), (*group.Group).Close)...)
	if err := errors.Join(closed, at.Stop(false)); err != nil {
		return err
	}
	return inOrder(ctx, r.wait(time.Second), r.event(Boot, at.Node))
}

// crashRegion restarts one node long before the others, so it serves requests from its checkpoint without a quorum.
// It prefers a node that was down already, and so has missed the most.
func (r *phaseRun) crashRegion(ctx context.Context, at phaseSite) error {
	first := at.Node
	for _, n := range at.region.inService() {
		if n.process() == nil {
			first = n
		}
	}
	return inOrder(ctx, r.event(PowerLossAll, at.Node), r.event(Boot, first), r.wait(20*time.Second), r.event(BootAll, at.Node))
}

// longOutage lets the site's group run ahead of the others. The region is then down until the
// partitions' records of recent requests have expired.
func (r *phaseRun) longOutage(ctx context.Context, at phaseSite) error {
	r.loss.intercept(func(m transport.Message) bool { return m.Group > cluster.CatalogGroup && m.Group != at.peer.ID() })
	return inOrder(ctx, r.wait(100*time.Millisecond), r.event(PowerLossAll, at.Node), r.wait(machine.TokenWindow*time.Millisecond))
}

// rollBackLeader lets the leader commit with only its newest follower. It then rolls the leader's disk back, while
// that follower is down. The others have backed off when it returns, so either side may connect first.
func (r *phaseRun) rollBackLeader(ctx context.Context, at phaseSite) error {
	leading, _ := at.peer.Leader()
	var leader, follower *Node
	for _, n := range at.region.inService() {
		if n.id == leading.Node {
			leader = n
		} else {
			follower = n
		}
	}
	if leader == nil {
		return fmt.Errorf("%v has no leader, although there was no fault", at.peer.ID())
	}
	lags := func(id cluster.NodeID) bool { return id != leader.id && id != follower.id }
	r.loss.intercept(func(m transport.Message) bool {
		// The others learn nothing, but answer heartbeats, so the leader does not step down.
		return m.Group == at.peer.ID() && !m.Reply && (lags(m.From) && m.Method == transport.GroupStatus || lags(m.To) && m.Method == transport.RaftAppend)
	})
	if err := inOrder(ctx, r.wait(time.Second/2), r.event(Kill, follower), r.event(PutBack, leader)); err != nil {
		return err
	}
	r.loss.intercept(nil)
	for _, n := range at.region.inService() {
		// After a restart, a node knows only what it has stored about the leader's disk.
		if lags(n.id) && r.choices.IntN(2) == 0 {
			if err := inOrder(ctx, r.event(Restart, n), r.event(Boot, n)); err != nil {
				return err
			}
		}
	}
	return inOrder(ctx, r.wait(time.Second), r.event(Boot, leader), r.wait(6*time.Second), r.event(Boot, follower))
}

// rollBackIndexes rolls back one disk after another, while the groups of partitioned indexes get no messages.
// They lose their updates since the copy, and all other groups catch up in between.
func (r *phaseRun) rollBackIndexes(ctx context.Context, at phaseSite) error {
	silent := map[cluster.GroupID]bool{}
	for _, t := range at.member.Catalog().State().IndexTables {
		for _, p := range t.Partitions {
			silent[p.Group] = true
		}
	}
	r.loss.intercept(func(m transport.Message) bool { return silent[m.Group] })
	for _, n := range at.region.inService() {
		if err := inOrder(ctx, r.wait(8*time.Second), r.event(PutBack, n), r.event(Boot, n)); err != nil {
			return err
		}
	}
	return nil
}

// stallRequests stalls the link that carries one of the next commands for the site's group, until its sender has given up.
// The object store is down until after its arrival, so that background work cannot hide its effect.
func (r *phaseRun) stallRequests(ctx context.Context, at phaseSite) error {
	length := 8*time.Second + upTo(r.choices, 4*time.Second)
	stalled := make(chan struct{})
	var countdown atomic.Int64
	countdown.Store(1 + r.choices.Int64N(3))
	r.loss.intercept(func(m transport.Message) bool {
		if m.Group == at.peer.ID() && m.Method == transport.Execute && !m.Reply && countdown.Add(-1) == 0 {
			from, _, _ := strings.Cut(string(m.From), "@")
			to, _, _ := strings.Cut(string(m.To), "@")
			r.log.Notef("the link from %s to %s stalls for %v, and the object store is down", from, to, length)
			r.net.Stall(from, to, length)
			at.region.storeFault.Store(&Event{Kind: StoreDown})
			close(stalled)
		}
		return false
	})
	r.awaitTrigger(ctx, "the stall", length, stalled)
	return inOrder(ctx, r.wait(length+2*time.Second), r.event(StoreUp, at.Node))
}
