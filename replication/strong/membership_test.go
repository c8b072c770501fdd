package strong

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
)

// The names have the maximum length, for initial members and for the nodes that join later.
func TestMembershipOutlivesInitialMembers(t *testing.T) {
	long := strings.Repeat("x", 61)
	f := &fleet{prefix: long, regions: []string{long + "ap", long + "eu", long + "us"}}
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		var next []*fleetHost
		for _, initialMember := range []*fleetHost{a, b, c} {
			h := f.add(initialMember.region, 1)
			f.serve("orders", 0, h)
			f.must(h.Clusters().Decommission(t.Context(), initialMember.regional.ID(), catalog.Removed, true))
			f.await("the removal of a founder", func() bool { return len(h.state().Nodes) == 1 })
			f.stop(initialMember)
			next = append(next, h)
		}
		f.stop(next...)
		f.boot(next...)
		f.serve("orders", 0, next...)

		// A region starts over under a node id that the others have never seen.
		f.stop(next[2])
		f.prefix = "new"
		f.wipe(c)
		f.serve("orders", 0, c)
	})
}

func TestMembershipOfEmptyRegion(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		f.wipe(a)
		a.begin("users")
		f.serve("orders", 0, a)
		f.serve("users", 0, a, b, c)

		// Three empty nodes that see only each other must not bootstrap a second cluster.
		name := generation.Series(f.regions)
		f.stop(a, b, c)
		for _, h := range f.hosts {
			f.must(os.RemoveAll(h.dirOf(name)))
		}
		f.boot(a, b, c)
		time.Sleep(30 * time.Second)
		if a.nodes.Running(name).Catalog().State().Revision > 0 {
			t.Error("the cluster was bootstrapped twice")
		}
	})
}

// block makes the directory of the first generation impossible to open.
func (h *fleetHost) block() {
	h.f.must(os.MkdirAll(h.dirOf(""), 0o700))
	h.f.must(os.WriteFile(h.dirOf(generation.Series(h.f.regions)), nil, 0o600))
}

func TestMembershipWithFailedInitialMember(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		c.block()
		a.begin("orders")
		time.Sleep(bootstrapTimeout * 3 / 4)
		if err := c.nodes.JoinError(generation.Series(f.regions)); !errors.Is(err, syscall.ENOTDIR) || c.opened.Load() > 5 {
			t.Errorf("after %d attempts, the reason is %v", c.opened.Load(), err)
		}
		f.serve("orders", 1, a, b, c)
	})
}

func TestMembershipAfterRemoval(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		h, name := f.add(0, 1), generation.Series(f.regions)
		f.serve("orders", 0, h)
		id, shared := h.nodes.Running(name).ID(), b.nodes.Running(name).Catalog()
		f.must(shared.Refresh(t.Context()))
		store := shared.State().Nodes[id].Store
		f.must(shared.Update(t.Context(), func(txn *catalog.Txn) error {
			txn.DeleteNode(id)
			txn.PutDeparture(&catalog.Departure{Store: store, Node: id, Why: catalog.Removed, Done: true})
			return nil
		}))
		f.await("a fresh directory", func() bool { n := shared.State().Nodes[id]; return n != nil && n.Store != store })
		f.serve("orders", 0, h)
		if err := h.failure.Load(); err != nil {
			t.Errorf("the removal ended the process: %v", *err)
		}
		h.fatal.Load().(func(error))(syscall.EIO)
		if h.failure.Swap(nil) == nil {
			t.Error("an I/O error did not end the process")
		}
	})
}

func TestMembershipEndsWithShutdown(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		c.block()
		a.begin("orders")
		f.await("the first attempts", func() bool { return len(a.nodes.All()) == 1 && c.nodes.JoinError(generation.Series(f.regions)) != nil })
		f.must(c.Drain(t.Context()))
		before := a.opened.Load() + c.opened.Load()

		// An embedded node that is slow to close must not be taken for one that has yet to open.
		slow := a.nodes.All()[0]
		stop := slow.Stop
		slow.Stop = func(cause error) { time.Sleep(10 * time.Second); stop(cause) }
		f.stop(a)
		if n := a.opened.Load() + c.opened.Load() - before; n > 0 {
			t.Errorf("%d embedded nodes were opened during shutdown", n)
		}
	})
}
