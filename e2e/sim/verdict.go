package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/replication/sender"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Holding is what a region holds, by item.
type Holding struct {
	// Exact is every record of the orders, byte for byte, tombstones included,
	// in a form that does not depend on where a region keeps it. States is the
	// same as checkers want it.
	Exact  map[string]string
	States map[string]check.State
	// Numbers is the items of both tables that have one.
	Numbers map[string]int
}

// Hold reads the tables of every region.
func (w *World) Hold(ctx context.Context) (map[string]Holding, error) {
	all := map[string]Holding{}
	for _, r := range w.Regions {
		p, ok := r.Nodes[0].Up()
		if !ok {
			return nil, fmt.Errorf("%s is down", r.Nodes[0].host)
		}
		h := Holding{Exact: map[string]string{}, States: map[string]check.State{}, Numbers: map[string]int{}}
		for _, table := range []string{Ledger, Orders} {
			if table == Ledger && w.noLedger {
				continue
			}
			if err := p.hold(ctx, table, &h); err != nil {
				return nil, fmt.Errorf("scan of the %s of %s: %w", table, r.Name, err)
			}
		}
		all[r.Name] = h
	}
	return all, nil
}

func (p *Process) hold(ctx context.Context, table string, h *Holding) error {
	t, ok := p.Node.Router().Table(table)
	if !ok {
		return errors.New("no such table")
	}
	for at := (machine.PageRequest{WithTombstones: true, Limit: 100}); ; {
		page, err := p.items().Page(ctx, t, at, true)
		if err != nil {
			return err
		}
		for _, stored := range page.Stored {
			if err := h.add(t, stored); err != nil {
				return err
			}
		}
		if !page.More {
			return nil
		}
		at.Lo = append(slices.Clone(page.Last), 0)
	}
}

func (h *Holding) add(t *catalog.Table, stored layout.Record) error {
	attributes, err := t.DecodeKey(stored.Key)
	if err != nil {
		return err
	}
	id := traffic.Key{Table: t.Name, Name: nameOfKey(attributes)}.String()
	value, tag, err := content(stored.Item)
	if err != nil {
		return err
	}
	if n, err := strconv.Atoi(value); err == nil {
		h.Numbers[id] = n
	}
	if t.Name == Orders {
		h.Exact[id] = fmt.Sprintf("%x %v %t %x", item.Encode(attributes), stored.Version, stored.Tombstone, []byte(stored.Item))
		h.States[id] = check.State{Version: stored.Version, Value: tag}
	}
	return nil
}

// unshipped says what a region still has to tell another.
func (w *World) unshipped(ctx context.Context) error {
	if len(w.Regions) == 1 {
		return w.Differ()
	}
	members, err := w.Members()
	if err != nil {
		return err
	}
	if len(members) != len(w.Regions) {
		return fmt.Errorf("%v are the members", members)
	}
	if err := w.Differ(); err != nil {
		return err
	}
	for _, r := range w.Regions {
		p, ok := r.Nodes[0].Up()
		if !ok {
			return fmt.Errorf("%s is down", r.Nodes[0].host)
		}
		t, _ := p.Node.Router().Table(Orders)
		for _, remote := range members {
			if remote == r.Name {
				continue
			}
			if err := r.unshippedTo(ctx, t, remote); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Region) unshippedTo(ctx context.Context, t *catalog.Table, remote string) error {
	joined := t.Global.Members[remote].Version
	shipped := map[uint64]bool{}
	for _, n := range r.Nodes {
		p, ok := n.Up()
		if !ok {
			continue
		}
		for _, st := range p.Replicator.Progress(t.Global.ID, remote) {
			if st.Phase != sender.Feed || st.Pending > 0 || st.Joined != joined {
				return fmt.Errorf("%s: %v to %s: %+v", r.Name, cluster.GroupID(st.Group), remote, st)
			}
			shipped[st.Group] = true
		}
	}
	for _, p := range t.Partitions {
		if !shipped[uint64(p.Group)] {
			return fmt.Errorf("%s: nobody ships %v to %s", r.Name, p.Group, remote)
		}
	}
	return ctx.Err()
}

// remembered says which deletions are not forgotten yet.
func (w *World) remembered() error {
	return w.eachOrders(func(n *Node, p *Process, t *catalog.Table) error {
		for _, part := range t.Partitions {
			if g, ok := p.Node.Host().Group(part.Group); ok && g.Machine().Meta().Tombstones > 0 {
				m := g.Machine().Meta()
				return fmt.Errorf("%s: %v remembers %d deletions: %+v, turns %+v", n.host, part.Group, m.Tombstones, t.Global, m.GCRounds)
			}
		}
		return nil
	})
}

// eachOrders calls f with the orders as each node knows them, until there is an error.
func (w *World) eachOrders(f func(*Node, *Process, *catalog.Table) error) error {
	for _, r := range w.Regions {
		for _, n := range r.inService() {
			p, ok := n.Up()
			if !ok {
				return fmt.Errorf("%s is down", n.host)
			}
			t, ok := p.Node.Router().Table(Orders)
			if !ok {
				return fmt.Errorf("%s does not know the orders", n.host)
			}
			if err := f(n, p, t); err != nil {
				return err
			}
		}
	}
	return nil
}

// heads is the newest change of each group, as far as its peers have got.
func (w *World) heads() map[string]uint64 {
	newest := map[string]uint64{}
	for _, r := range w.Regions {
		for _, n := range r.Nodes {
			p, ok := n.Up()
			if !ok {
				continue
			}
			for _, g := range p.Node.Host().Groups() {
				at := fmt.Sprintf("%s, %v", r.Name, g.ID())
				newest[at] = max(newest[at], g.Machine().Meta().NextSeq)
			}
		}
	}
	return newest
}

// ComparePeers waits until the peers of each group have applied the same
// entries, and reports those that then hold different bytes.
func (w *World) ComparePeers(ctx context.Context) error {
	var errs []error
	for _, r := range w.Regions {
		p, ok := r.Nodes[0].Up()
		if !ok {
			return fmt.Errorf("%s is down", r.Nodes[0].host)
		}
		for _, id := range slices.Sorted(maps.Keys(p.Node.Catalog().State().Groups)) {
			if err := r.comparePeers(ctx, id); err != nil {
				errs = append(errs, fmt.Errorf("%s, %v: %w", r.Name, id, err))
			}
		}
	}
	return errors.Join(errs...)
}

func (r *Region) comparePeers(ctx context.Context, id cluster.GroupID) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var peers []*group.Group
	var sums []uint64
	if err := r.world.retry(ctx, func(context.Context) (err error) {
		if peers, err = r.peers(id); err == nil {
			sums, err = hashesAtOneIndex(peers)
		}
		if errors.Is(err, errDeleted) {
			return nil // a retired parent's time has come
		}
		return err
	}); err != nil || peers == nil {
		return err
	}
	if err := checkHashes(sums); err != nil {
		return err
	}
	return r.count(peers[0])
}

// count counts what a group holds, and checks what it makes of that, as one peer has it:
// nothing changes meanwhile.
func (r *Region) count(g *group.Group) error {
	p, ok := r.Nodes[0].Up()
	if !ok {
		return fmt.Errorf("%s is down", r.Nodes[0].host)
	}
	m := g.Machine().Meta()
	if m.Retired() {
		return nil
	}
	said := check.Count{Items: m.Items, Bytes: m.Bytes, Tombstones: m.Tombstones}
	var found check.Count
	for at := (machine.PageRequest{WithTombstones: true}); ; {
		page, err := g.Machine().Scan(at)
		if err != nil {
			return err
		}
		for _, s := range page.Stored {
			if s.Tombstone {
				found.Tombstones++
			} else {
				found.Items++
				found.Bytes += int64(s.Size)
			}
		}
		if !page.More {
			break
		}
		at.Lo = append(slices.Clone(page.Last), 0)
	}
	if g.Machine().Meta().AppliedIndex != m.AppliedIndex {
		return nil // somebody still writes: a job, at its own time
	}
	if err := check.Counted(said, found); err != nil {
		return err
	}
	if t, ok := p.Node.Catalog().State().TableByID(m.Table); ok {
		return r.world.checkDerived(t, g.Machine(), func(id cluster.GroupID) *machine.Partition {
			var peers []*group.Group
			for _, p := range r.processes() {
				if g, ok := p.Node.Host().Group(id); ok {
					peers = append(peers, g)
				}
			}
			return newestPeer(peers)
		})
	}
	return nil
}

// checkFor is how long one history may take to be checked, in real time. Most take milliseconds,
// but a loaded machine must not make one undecided.
const checkFor = 3 * time.Minute

// Check reports every promise that the run saw broken.
func (rec *Record) Check() error {
	errs := []error{rec.Err, rec.Peers}
	kinds, _ := rec.Plan.selected() // rec.Err has the error
	for _, k := range kinds {
		if k.verdict != nil {
			errs = append(errs, k.verdict(rec))
		}
	}
	return errors.Join(errs...)
}

// Converged checks that all regions held the same orders in the end.
func (rec *Record) Converged() error {
	exact := map[string]map[string]string{}
	for region, h := range rec.Held {
		exact[region] = h.Exact
	}
	return check.Converged(exact)
}

func (rec *Record) checkKept(region string, h Holding) error {
	if err := errors.Join(rec.Kept.Check(h.Numbers), rec.Own[region].Check(h.Numbers)); err != nil {
		return fmt.Errorf("%s: %w", region, err)
	}
	return nil
}

// Operations is how many operations were checked for linearizability.
func (rec *Record) Operations() int {
	n := 0
	for _, h := range rec.Histories {
		n += len(h)
	}
	return n
}
