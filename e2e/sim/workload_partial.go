package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/partial"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// partialFailure injects the fault of a partialScenario. Package partial has its clients and checks.
var partialFailure = &workloadKind{
	name: "partial failure",
	build: func(s *simulation) workload {
		r := &partialRun{simulation: s, scenario: s.plan.partial}
		return workload{
			schema: func(t *schema.Table) { t.Sort, t.Attributes = nil, t.Attributes[:1] },
			setUp:  r.prepare,
			faults: r.run,
		}
	},
}

type partialRun struct {
	*simulation
	scenario partialScenario
	table    partial.Table
	test     partial.Test
}

func (r *partialRun) prepare(ctx context.Context) error {
	r.table = partial.Table{Name: r.plan.sharedTable(), Key: "id", Strong: r.scenario.strong}
	r.table.Partitions = len(r.peersAt(r.nodes()[0]))
	for _, region := range r.holders() {
		r.table.Regions = append(r.table.Regions, region.Name)
	}
	r.test = partial.Test{Tables: []partial.Table{r.table}, Network: droppingNetwork{r.net, r.log}, Leaders: r.leaders, Timeout: 3 * time.Second}
	for _, n := range r.nodes() {
		p := n.process()
		r.test.Nodes = append(r.test.Nodes, &partial.Node{
			Name: n.host, Region: n.region.Name,
			Call: func(ctx context.Context, operation, body string, out any) error {
				return p.post(ctx, dynamoDB+operation, body, out)
			},
			Serving: func(context.Context) error { return p.server.Serving(true) },
		})
	}
	if err := inOrder(ctx, r.Calm, r.test.Prepare); err != nil {
		return err
	}
	return r.retry(ctx, r.readyForFault)
}

// readyForFault checks that the clients reach every partition, and that the scenario's conditions hold.
func (r *partialRun) readyForFault(context.Context) error {
	for _, n := range r.nodes() {
		for _, g := range r.peersAt(n) {
			switch {
			case g == nil || !g.IsLeader():
			case !slices.Contains(r.holders(), n.region):
				return fmt.Errorf("the witness %s leads %v", n.host, g.ID())
			case g.Machine().Meta().Items < int64(2*r.scenario.nodes):
				return fmt.Errorf("%v lacks the items of some clients at %s", g.ID(), n.host)
			case r.scenario.idle() && !g.Hibernating():
				return fmt.Errorf("%v does not hibernate at %s", g.ID(), n.host)
			}
		}
	}
	if !slices.ContainsFunc(r.nodes(), r.leadsFirst) {
		return errors.New("the first partition has no leader")
	}
	return nil
}

func (r *partialRun) run(ctx context.Context) error {
	s, target := r.scenario, r.target()
	f := partial.Fault{
		Scope: s.scope, Mode: s.mode, Idle: s.idle(), Hot: s.variant == hotTarget, Burst: s.variant == oneBurst, Hold: s.hold,
		Node: r.test.Nodes[slices.Index(r.nodes(), target)], Other: r.test.Nodes[slices.Index(r.nodes(), r.otherEnd(target))],
	}
	if s.variant == lateClients || f.Burst {
		f.Delay = 20 * time.Second
	}
	r.log.Notef("%v: %v", s, f)
	for _, n := range r.nodes() {
		for i, g := range r.peersAt(n) {
			if g != nil && g.IsLeader() {
				members, _ := g.Members() // only for the log
				r.log.Notef("%s is %v, led by %s, with the members %v", r.table.Partition(n.region.Name, i), g.ID(), n.host, members)
			}
		}
	}
	var err error
	r.rec.Recovery, err = r.test.Run(ctx, f)
	r.log.Notef("%v", r.rec.Recovery)
	return labeled(f.String(), err)
}

// peersAt returns a node's peer of each partition of the table, or nil where it has none.
func (r *partialRun) peersAt(n *Node) (peers []*group.Group) {
	member := n.process().Node
	if r.scenario.strong {
		member = n.process().embedded()
	}
	for _, t := range member.Catalog().State().Tables { // there is only one
		for _, p := range t.Partitions {
			g, _ := member.Host().Group(p.Group)
			peers = append(peers, g)
		}
	}
	return peers
}

func (r *partialRun) storesFirst(n *Node) bool { return r.peersAt(n)[0] != nil }

func (r *partialRun) leadsFirst(n *Node) bool { return r.storesFirst(n) && r.peersAt(n)[0].IsLeader() }

// best returns the first node that meets the conditions. If none meets all, the earlier ones count more.
func (r *partialRun) best(conditions ...func(*Node) bool) *Node {
	nodes := r.nodes()
	for _, meets := range conditions {
		if slices.ContainsFunc(nodes, meets) {
			nodes = slices.DeleteFunc(nodes, func(n *Node) bool { return !meets(n) })
		}
	}
	return nodes[0]
}

func (r *partialRun) target() *Node {
	switch {
	case r.scenario.variant != atReceiver && r.scenario.variant != oneBurst:
		return r.best(r.leadsFirst)
	case r.scenario.strong:
		return r.best(r.storesFirst, func(n *Node) bool { return !r.leadsFirst(n) })
	}
	received := func(n *Node) (writes uint64) {
		for _, in := range n.process().Replicator.Metrics().Incoming {
			writes += in.Accepted
		}
		return writes
	}
	return slices.MaxFunc(r.nodes(), func(a, b *Node) int { return cmp.Compare(received(a), received(b)) })
}

// otherEnd chooses the far end of a single link.
func (r *partialRun) otherEnd(target *Node) *Node {
	s := r.scenario
	return r.best(
		func(n *Node) bool { return n != target && (n.region != target.region) == (s.scope == partial.WAN) },
		func(n *Node) bool { return slices.Contains(r.holders(), n.region) != (s.variant == toWitness) },
		func(n *Node) bool { return r.storesFirst(n) != (s.variant == toNonPeer) },
		r.leadsFirst,
	)
}

// leaders returns those of the table and of the catalogs.
func (r *partialRun) leaders(context.Context, []*partial.Node) map[string]partial.Leader {
	leaders := map[string]partial.Leader{}
	for _, n := range r.nodes() {
		note := func(name string, g *group.Group) {
			if g == nil {
				return
			}
			if term, ok := g.Leading(); ok && term > leaders[name].Term {
				leaders[name] = partial.Leader{Node: n.host, Term: term}
			}
		}
		for i, g := range r.peersAt(n) {
			note(r.table.Partition(n.region.Name, i), g)
		}
		for _, c := range n.process().server.Clusters() {
			g, _ := c.Node().Host().Group(cluster.CatalogGroup)
			note("the catalog of "+c.Name(), g)
		}
	}
	return leaders
}

// droppingNetwork implements partial.Network.
type droppingNetwork struct {
	net *simnet.Network
	log *Log
}

func (d droppingNetwork) Drop(links []partial.Link, onlyLarge bool) error {
	d.log.Notef("the links drop packets")
	bytes := 0
	if onlyLarge {
		bytes = partial.MTU + 1
	}
	for _, l := range links {
		d.net.Drop(l.From, l.To, bytes)
	}
	return nil
}

func (d droppingNetwork) Restore(links []partial.Link) error {
	d.log.Notef("the links are restored")
	for _, l := range links {
		d.net.Restore(l.From, l.To)
	}
	return nil
}
