package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// inService is the region's machines, without an unused spare and removed ones.
func (r *Region) inService() []*Node {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(n *Node) bool { return n.unused.Load() })
}

// processes is those of the region that are up.
func (r *Region) processes() []*Process {
	var up []*Process
	for _, n := range r.Nodes {
		if p, ok := n.Up(); ok {
			up = append(up, p)
		}
	}
	return up
}

// target is the machine that an event happens to. The spare stands in for a removed one.
func (r *Region) target(e Event) *Node {
	for _, n := range r.inService() {
		if n.has(e.Role) {
			r.world.log.Notef("          the %s is %s", e.Role, n.host)
			return n
		}
	}
	if r.Nodes[e.Node].unused.Load() {
		return r.Nodes[nodesPerRegion]
	}
	return r.Nodes[e.Node]
}

// replacedEverywhere reports whether every region has removed a node.
func (w *World) replacedEverywhere() bool {
	return !slices.ContainsFunc(w.Regions, func(r *Region) bool {
		return !slices.ContainsFunc(r.Nodes[:nodesPerRegion], func(n *Node) bool { return n.unused.Load() })
	})
}

// operate runs an operator's procedure in the background. Each step is retried at the nodes of
// the region in turn, until it succeeds.
func (r *Region) operate(ctx context.Context, what string, steps ...func(context.Context, *Process) error) {
	w := r.world
	w.moving.Add(1)
	w.background(func() {
		defer w.moving.Add(-1)
		turn := 0
		for _, step := range steps {
			if err := w.retry(ctx, func(ctx context.Context) error {
				up := r.processes()
				if len(up) == 0 {
					return fmt.Errorf("%s is down", r.Name)
				}
				turn++
				return step(ctx, up[turn%len(up)])
			}); err != nil {
				w.log.Notef("%s is incomplete: %v", what, err)
				return
			}
		}
		w.log.Notef("%s is complete", what)
	})
}

// pause lets time pass on the controller, which meanwhile destroys the machines of removed nodes.
func (w *World) pause(ctx context.Context, d time.Duration) error {
	for over := time.After(d); ; {
		select {
		case n := <-w.removedNodes:
			n.unused.Store(true)
			if p := n.process(); p != nil {
				p.die()
			}
		case p := <-w.restarts:
			if err := p.restart(); err != nil {
				return err
			}
		case <-over:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// awaitOperators waits until all procedures are complete.
func (w *World) awaitOperators(ctx context.Context) error {
	for w.moving.Load() > 0 {
		if err := w.pause(ctx, glance); err != nil {
			return fmt.Errorf("an operator's procedure is incomplete after healing: %w", err)
		}
	}
	return nil
}

// decommission starts the region's spare machine, and begins to drain or remove a node.
func (n *Node) decommission(ctx context.Context, why catalog.Leaving) error {
	spare := n.region.Nodes[nodesPerRegion]
	if !spare.unused.Swap(false) {
		return errors.New("the region has no spare machine left")
	}
	n.removing.Store(why == catalog.Removed)
	begin := func(ctx context.Context, p *Process) error {
		if p.knowsRemoved(n) {
			return nil // the answer to an earlier attempt was lost
		}
		return p.server.Clusters().Decommission(ctx, n.id, why, false)
	}
	finish := n.drained
	if why == catalog.Removed {
		finish = n.destroyIfRemoved
	}
	n.region.operate(ctx, "decommissioning "+n.host, begin, finish)
	return spare.Boot()
}

// knowsRemoved reports whether the region's catalog shows a node's removal as complete.
func (p *Process) knowsRemoved(n *Node) bool {
	for _, d := range p.Node.Catalog().State().Departures {
		if d.Node == n.id && d.Why == catalog.Removed && d.Done {
			return true
		}
	}
	return false
}

// drained reports why a node is not known to be without peers.
func (n *Node) drained(context.Context, *Process) error {
	p, ok := n.Up()
	if !ok {
		return fmt.Errorf("%s is down", n.host)
	}
	e := p.embedded()
	if len(p.Node.Host().Groups()) > 0 || n.region.world.options.Strong != nil && (e == nil || len(e.Host().Groups()) > 0) {
		return fmt.Errorf("%s may still have peers", n.host)
	}
	return nil
}

// destroyIfRemoved has the controller destroy a machine as soon as its region has removed it.
func (n *Node) destroyIfRemoved(ctx context.Context, p *Process) error {
	w := n.region.world
	if !p.knowsRemoved(n) {
		return fmt.Errorf("%s is still a node of its region", n.host)
	}
	select {
	case w.removedNodes <- n:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := checkRemoved(w.strongCatalog(), n.embeddedID()); err != nil {
		w.unexpected(err)
	}
	return nil
}

func checkRemoved(strong *catalog.State, removed cluster.NodeID) error {
	for id, part := range strong.Groups {
		if _, ok := part.PeerOn(removed); ok {
			return fmt.Errorf("%s was removed while it had a peer of the multi-region group %v", removed, id)
		}
	}
	return nil
}

// convert reports why the table is not strong yet. It requests the conversion if none is under
// way, and so again after a rollback.
func (w *World) convert(ctx context.Context, p *Process) error {
	t, err := p.Node.Lookup(Accounts)
	if err != nil || t.Strong != nil && t.Strong.Settled() {
		return err
	}
	if t.Strong == nil {
		others, witness := regionNames[1:len(w.replicas())], ""
		if w.options.Strong.Witness {
			witness = regionNames[strongRegions-1]
		}
		err = p.server.Unions().Strengthen(ctx, Accounts, others, witness)
	}
	return errors.Join(err, fmt.Errorf("the table is %s: %+v", t.Status, t.Strong))
}

// deleteReplicas begins to make the strong table a regional table of the first region.
func (w *World) deleteReplicas(ctx context.Context) {
	w.weakened.Store(true)
	w.Regions[0].operate(ctx, "replica deletion", func(ctx context.Context, p *Process) error {
		t, err := p.Node.Lookup(Accounts)
		if err != nil || t.Strong == nil {
			return err
		}
		if len(t.Strong.Regions) > 1 {
			err = p.server.Unions().Weaken(ctx, Accounts)
		}
		return errors.Join(err, fmt.Errorf("the table is still in the multi-region cluster: %+v", t.Strong))
	})
}
