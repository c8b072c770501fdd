package job

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
)

const (
	// scanInterval bounds the delay of a job whose notification was lost.
	scanInterval = 10 * time.Second
	// peerWait is the time between checks for a local peer that is about to start.
	peerWait = 20 * time.Millisecond
)

// partition returns the system table's first partition, whose leader is the coordinator.
func (m *Manager) partition() *catalog.Partition {
	if t := m.opts.Node.Catalog().State().System; t != nil {
		return t.Find(nil)
	}
	return nil
}

// followLeadership waits for one change in the system table's leadership or placement. If this
// node is the leader, it coordinates meanwhile.
func (m *Manager) followLeadership(ctx context.Context) {
	moved := m.opts.Node.Catalog().Changed()
	p := m.partition()
	if p == nil {
		loop.Wait(ctx, scanInterval, moved)
		return
	}
	g, ok := m.opts.Node.Host().Group(p.Group)
	if !ok {
		wait := scanInterval
		if _, expected := p.PeerOn(m.opts.Node.ID()); expected {
			wait = peerWait
		}
		loop.Wait(ctx, wait, moved)
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := g.LeadershipChanged()
	if _, leading := g.Leading(); leading {
		wg.Go(func() { newCoordinator(m).run(ctx) })
	}
	// After a split the parent still has a leader, but the first child takes over its role.
	for first := p; first != nil && first.Group == p.Group; first = m.partition() {
		select {
		case <-moved:
			moved = m.opts.Node.Catalog().Changed()
		case <-changed:
			return
		case <-g.Done():
			loop.Sleep(ctx, peerWait)
			return
		case <-ctx.Done():
			return
		}
	}
}

// coordinator drives all active jobs during one term. Every write is a compare-and-set, so a
// deposed coordinator cannot undo its successor's work.
type coordinator struct {
	*Manager
	slots     *slots
	hooks     chan struct{} // semaphore of Plan, Finish and Cleanup calls
	rescan    chan struct{}
	elected   time.Time
	busyUntil atomic.Int64 // as a duration since elected
	drivers   loop.Workers[string, *driver]
	probes    loop.Workers[cluster.NodeID, struct{}]
	// mu keeps a scan from relying on a probe that has decided to end.
	mu sync.Mutex
}

func newCoordinator(m *Manager) *coordinator {
	return &coordinator{
		Manager: m, slots: newSlots(), hooks: make(chan struct{}, maxHooks), rescan: make(chan struct{}, 1),
		elected: time.Now(),
	}
}

func (c *coordinator) run(ctx context.Context) {
	c.coordinator.Store(c)
	defer c.probes.Wait()
	defer c.drivers.Wait()
	defer c.coordinator.Store(nil)
	for {
		wait := scanInterval
		if err := c.scan(ctx); err != nil {
			c.opts.Logger.Debug("failed to list active jobs, will retry", "error", err)
			wait = probeInterval
		}
		if !loop.Wait(ctx, wait, c.rescan) {
			return
		}
	}
}

func (c *coordinator) changed(id string) {
	if d, ok := c.drivers.Get(id); ok {
		loop.Signal(d.wake)
	} else {
		loop.Signal(c.rescan)
	}
}

// scan starts a driver for each active job, and probes for each node.
func (c *coordinator) scan(ctx context.Context) error {
	active, err := c.store.List(ctx, activeSpace, systable.Range{})
	if err != nil || len(active) == 0 {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range active {
		kind, _, _ := strings.Cut(string(r.Value), " ") // a member account may follow
		d := &driver{coordinator: c, id: r.Key, kind: kind, marker: r.Revision, wake: make(chan struct{}, 1)}
		c.drivers.Start(ctx, d.id, d, d.drive)
	}
	for id := range c.opts.Node.Catalog().State().Nodes {
		c.probes.Start(ctx, id, struct{}{}, func(ctx context.Context) { c.probe(ctx, id) })
	}
	return nil
}

// probe tracks a node's capacity and client load while jobs are active.
func (c *coordinator) probe(ctx context.Context, id cluster.NodeID) {
	for c.keepProbing(id) {
		resp, err := c.call(ctx, id, request{Busy: int64(time.Since(c.elected)) < c.busyUntil.Load()})
		if resp.Busy {
			c.busyUntil.Store(int64(time.Since(c.elected) + busyFor))
		}
		if err != nil || c.opts.Node.Catalog().State().Leaving(id) != nil {
			resp.Slots = 0
		}
		c.slots.resize(id, resp.Slots)
		if !loop.Sleep(ctx, probeInterval) {
			return
		}
	}
}

func (c *coordinator) keepProbing(id cluster.NodeID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.drivers.All()) > 0 && c.opts.Node.Catalog().State().Nodes[id] != nil {
		return true
	}
	c.probes.Retain(func(other cluster.NodeID, _ struct{}) bool { return other != id })
	c.slots.resize(id, 0)
	return false
}
