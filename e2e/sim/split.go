package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// splits checks the ranges of all partitions while the plan's events split and move them. With
// Plan.Splits, the workload "registers" also scans the tables. Splits of the ledger do not count as its work.
var splits = &workloadKind{
	name: "splits", percent: 35,
	draw: func(d *drawer) {
		for range 2 {
			at := upTo(d.Rand, d.plan.Storm)
			region := d.region()
			if faults := d.plan.Events; len(faults) > 0 && d.IntN(2) == 0 {
				e := faults[d.IntN(len(faults))]
				at, region = max(0, e.At-upTo(d.Rand, d.plan.splitTime())), e.Region
			}
			d.add(Event{At: at, Kind: Split, Region: region, Other: min(1, d.IntN(4)), Node: d.node()})
		}
		d.movesAndHibernation()
		d.plan.Splits = true
	},
	build: func(s *simulation) workload {
		return workload{
			define: func(context.Context) error {
				s.background(func() { s.watchRanges(s.life) })
				return nil
			},
			drain:  func(ctx context.Context) error { return s.retry(ctx, s.splitsEnded) },
			report: func() int { return int(s.sharedSplits.Load()) },
		}
	},
}

// split begins to split a partition in the background. It makes one attempt, which may be refused.
func (r *Region) split(ctx context.Context, e Event) {
	w, up := r.world, r.processes()
	if len(up) == 0 {
		return
	}
	p := up[e.Node%len(up)]
	name := []string{Ledger, Orders}[e.Other]
	if w.options.Strong != nil {
		name = Accounts
	} else if w.noLedger {
		name = Orders
	}
	at, table := p.Node, p.Node.Catalog().State().Tables[name]
	if embedded := p.embedded(); embedded != nil && (table == nil || !table.Local()) {
		at, table = embedded, embedded.Catalog().State().Tables[name]
	}
	r.splitTable(ctx, e, p, at, table)
}

// splitTable is the part of split that follows the choice of a process, its node and a table.
func (r *Region) splitTable(ctx context.Context, e Event, p *Process, at *node.Node, table *catalog.Table) {
	w := r.world
	if table == nil || len(table.Partitions) == 0 {
		return
	}
	id := table.Partitions[int(e.At.Milliseconds())%len(table.Partitions)].Group
	w.moving.Add(1)
	w.background(func() {
		defer w.moving.Add(-1)
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		defer context.AfterFunc(p.ctx, cancel)()
		_, err := at.Splitter.Split(ctx, id, nil, catalog.SplitManual)
		if err == nil {
			w.splits.Add(1)
			if table.Name != Ledger {
				w.sharedSplits.Add(1)
			}
		}
		w.log.Notef("%s splits %v of %s: %v", p.node.host, id, table.Name, err)
	})
}

// grow starts the region's spare machine.
func (r *Region) grow() error {
	spare := r.Nodes[nodesPerRegion]
	spare.unused.Store(false)
	return spare.bootIfDown()
}

// members is every running member of a cluster, regional or embedded.
func (w *World) members() []*node.Node {
	all := w.embeddedNodes()
	for _, r := range w.Regions {
		for _, p := range r.processes() {
			all = append(all, p.Node)
		}
	}
	return all
}

// watchRanges samples every node's partitions until ctx ends, and reports the first violation.
func (w *World) watchRanges(ctx context.Context) {
	_ = w.Await(ctx, glance, func() bool {
		for _, n := range w.members() {
			if err := checkRanges(n); err != nil {
				w.unexpected(fmt.Errorf("%s: %w", n.ID(), err))
				return true
			}
		}
		return false
	})
}

// checkRanges checks that each table covers the key space once in a node's catalog, and that no two of
// the node's peers own the same key.
func checkRanges(n *node.Node) error {
	s := n.Catalog().State()
	if err := checkCatalogRanges(s); err != nil {
		return err
	}
	owned := map[string][]check.Range{}
	for _, g := range n.Host().Groups() {
		m := g.Machine().Meta()
		if known := s.Groups[g.ID()] != nil || s.Pending[g.ID()] != nil; known && m.ConfigIndex != 0 && !m.Retired() {
			owned[m.Table] = append(owned[m.Table], check.Range{Lo: string(m.Lo), Hi: string(m.Hi)})
		}
	}
	for id, ranges := range owned {
		if err := check.Disjoint(ranges); err != nil {
			return fmt.Errorf("the peers of table %s: %w", id, err)
		}
	}
	return nil
}

func checkCatalogRanges(s *catalog.State) error {
	for t := range s.AllTables {
		var ranges []check.Range
		for _, p := range t.Partitions {
			ranges = append(ranges, check.Range{Lo: string(p.Lo), Hi: string(p.Hi)})
		}
		if err := check.Covered(ranges); ranges != nil && err != nil {
			return fmt.Errorf("table %s in the catalog: %w", t.Name, err)
		}
	}
	return nil
}

// splitsEnded reports a split that is still in progress, or a peer that disagrees with the catalog
// about what it owns.
func (w *World) splitsEnded(context.Context) error {
	for _, n := range w.members() {
		s := n.Catalog().State()
		for id, p := range s.Groups {
			var peer *layout.Meta
			if g, ok := n.Host().Group(id); ok {
				peer = new(g.Machine().Meta())
			}
			if err := checkSplitEnded(p, peer); err != nil {
				return fmt.Errorf("%s: %v %w", n.ID(), id, err)
			}
		}
	}
	return nil
}

// checkSplitEnded compares the record of a partition with a node's peer of it, which may be nil.
func checkSplitEnded(p *catalog.Partition, m *layout.Meta) error {
	switch {
	case p.Splitting():
		return errors.New("is still splitting")
	case m != nil && (m.Retired() != p.Retired() || string(m.Lo) != string(p.Lo) || string(m.Hi) != string(p.Hi)):
		return fmt.Errorf("has [%x, %x), retired %t, but the catalog has %+v", m.Lo, m.Hi, m.Retired(), p)
	}
	return nil
}

// peers returns the running peers that the catalog assigns to a group, or why one is missing.
func (r *Region) peers(id cluster.GroupID) ([]*group.Group, error) {
	up := r.processes()
	if len(up) == 0 {
		return nil, fmt.Errorf("%s is down", r.Name)
	}
	p := up[0].Node.Catalog().State().Groups[id]
	if p == nil {
		return nil, errDeleted
	}
	var peers []*group.Group
	for _, process := range up {
		if g, ok := process.Node.Host().Group(id); ok && slices.Contains(p.Peers, g.Peer()) {
			peers = append(peers, g)
		}
	}
	if len(peers) != nodesPerRegion {
		return nil, fmt.Errorf("%d of the peers %v are running", len(peers), p.Peers)
	}
	return peers, nil
}

var errDeleted = errors.New("the group has been deleted")
