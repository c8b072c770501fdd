package strong

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// splitItems is how many items fill leaves in a table that serve has written to.
const splitItems = 20

func (h *fleetHost) fill(table string) {
	h.f.t.Helper()
	t := h.state().Tables[table]
	for i := range splitItems - 1 {
		it := item.Encode(item.NewItem(item.Attribute{Name: "pk", Value: item.String(fmt.Sprint(i))}))
		key, err := t.EncodeKeyOf(it)
		h.f.must(err)
		_, err = h.Store().Execute(h.f.t.Context(), t, &command.Command{Kind: command.Put, Key: key, Item: it})
		h.f.must(err)
	}
}

func (h *fleetHost) expectFilled(table string) {
	h.f.t.Helper()
	found := 0
	for req := (machine.PageRequest{}); ; {
		page, err := h.Store().Page(h.f.t.Context(), h.state().Tables[table], req, true)
		h.f.must(err)
		if found += page.Scanned; !page.More {
			break
		}
		req.Lo = append(page.Last, 0)
	}
	if found != splitItems {
		h.f.t.Errorf("table %s has %d items, want %d", table, found, splitItems)
	}
}

// storing returns the node that has a table's partitions, and its record of the table.
func (h *fleetHost) storing(table string) (*node.Node, *catalog.Table) {
	t := h.state().Tables[table]
	if t.Local() {
		return h.regional, t
	}
	return h.nodes.Running(t.Strong.Cluster).Node, h.nodes.Stored(t)
}

// beginSplit starts to split the partition that contains a one-byte key, and returns a function that
// waits for the end.
func (h *fleetHost) beginSplit(table string, at byte) (await func()) {
	h.f.t.Helper()
	n, t := h.storing(table)
	parent, err := n.Splitter.Begin(h.f.t.Context(), t.Find([]byte{at}).Group, []byte{at}, catalog.SplitManual)
	h.f.must(err)
	return func() { h.f.must(n.Splitter.Await(h.f.t.Context(), parent)) }
}

func TestStrongTableSplitsAndMoves(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		f.delayFrom(a)
		key := schema.KeyAttribute{Name: "pk", Kind: item.S}
		_, err := a.regional.CreateTable(t.Context(), schema.Table{Name: "orders", Partition: key, Attributes: []schema.KeyAttribute{key}}, nil)
		f.must(err)
		f.await("the table", func() bool {
			s := a.state()
			return s.Tables["orders"] != nil && s.CheckSplit(s.Tables["orders"].Partitions[0].Group) == nil
		})
		time.Sleep(3 * time.Second) // until the regions are connected
		a.beginSplit("orders", 0x80)()
		a.beginSplit("orders", 0x40)
		f.must(a.Strengthen(t.Context(), "orders", []string{"eu"}, "us"))
		f.serve("orders", 0, a, b)
		if left := a.state().Tables["orders"].AllPartitions(); len(left) > 0 {
			t.Errorf("the conversion left %d partitions in the region", len(left))
		}

		a.fill("orders")
		a.beginSplit("orders", 0x80)()
		f.await("the other replica to show the lineage", func() bool {
			view, err := b.Store().Lookup("orders")
			return err == nil && len(view.Partitions) == 2 && len(view.Retired) == 1
		})
		b.expectFilled("orders")

		a.beginSplit("orders", 0x40)
		a.moveTable("orders")
		a.awaitRegional("orders")
		a.expectFilled("orders")

		a.beginSplit("orders", 0xc0)()
		a.expectFilled("orders")
		shards := map[cluster.GroupID]bool{}
		for _, p := range a.state().Tables["orders"].AllPartitions() {
			if shards[p.ShardNumber()] {
				t.Errorf("two partitions are shard %v", p.ShardNumber())
			}
			shards[p.ShardNumber()] = true
		}
		f.quiet(nil, a, b, c)
	})
}

func TestRecoveryOfASplitTable(t *testing.T) {
	for step, reached := range map[string]func(*node.Node, *catalog.Partition) bool{
		"intent": func(*node.Node, *catalog.Partition) bool { return true },
		"committed": func(n *node.Node, parent *catalog.Partition) bool {
			_, ok := n.Host().Group(parent.Split.Left)
			return ok
		},
	} {
		t.Run(step, func(t *testing.T) {
			f := new(fleet)
			f.run(t, func(t *testing.T, a, b, c *fleetHost) {
				f.delayFrom(a)
				a.begin("orders")
				f.serve("orders", 0, a, b, c)
				a.fill("orders")
				a.beginSplit("orders", 0x80)()
				n, shared := a.storing("orders")
				parent, err := n.Splitter.Begin(t.Context(), shared.Partitions[0].Group, []byte{0x40}, catalog.SplitManual)
				f.must(err)
				f.await(step, func() bool { return reached(n, parent) })
				f.stop(b, c)
				time.Sleep(10 * time.Second)
				a.forceRecovery("eu", "us")
				a.awaitRegional("orders")
				a.expectFilled("orders")
			})
		})
	}
}

// The surviving region stops during a split, which the other two may finish without it.
func TestRecoveryFromARegionBehindASplit(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		f.delayFrom(a)
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		a.fill("orders")
		n, shared := b.storing("orders")
		parent, err := n.Splitter.Begin(t.Context(), shared.Partitions[0].Group, []byte{0x40}, catalog.SplitManual)
		f.must(err)
		f.await("the commit", func() bool {
			_, ok := n.Host().Group(parent.Split.Left)
			return ok
		})
		f.stop(a)
		f.must(n.Splitter.Await(t.Context(), parent))
		f.stop(b, c)
		f.boot(a)
		time.Sleep(10 * time.Second)
		a.forceRecovery("eu", "us")
		a.awaitRegional("orders")
		a.expectFilled("orders")
	})
}
