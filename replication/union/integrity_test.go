package union

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/registry"
)

func TestDivergentPeerOfAStrongTableIsRebuilt(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		a.fill("orders")
		verify := func() node.Verification {
			v, err := a.Clusters().Verify(t.Context(), "orders", func(node.Verification) {})
			f.must(err)
			return v
		}
		if v := verify(); len(v.Findings)+len(v.Unchecked) > 0 || v.NodesScrubbed != 3 || v.GroupsCompared == 0 {
			t.Fatalf("verification of healthy nodes: %+v", v)
		}

		embedded := c.nodes.All()[0].Node
		id, dir := embedded.ID(), filepath.Join(c.dirOf(embedded.Region()), "state")
		at, err := c.Clusters().LocateByName(t.Context(), "orders")
		f.must(err)
		f.must(embedded.Host().Checkpoint(t.Context()))
		f.stop(c)
		f.must(loseAnItem(dir, uint64(at.Table.Partitions[0].Group)))
		f.boot(c)
		f.serve("orders", 0, a, b, c)

		if v := verify(); len(v.Findings) != 1 || v.Findings[0].Kind != node.DivergentPeer || v.Findings[0].Node != id {
			t.Fatalf("verification with a divergent peer on %s: %+v", id, v)
		}
		f.await("the repair", func() bool { return c.nodes.All()[0].Integrity().Findings[0].State == node.Repaired })
		if v := verify(); len(v.Findings)+len(v.Unchecked) > 0 {
			t.Errorf("verification after the repair: %+v", v)
		}
		c.expectFilled("orders")
	})
}

// loseAnItem deletes the first item of a group from a stopped node's store.
func loseAnItem(dir string, group uint64) (err error) {
	e, err := engine.Open(engine.Options{Dir: dir, MemoryBudget: 32 << 20})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Checkpoint(), e.Close()) }()
	r, err := registry.Open(e)
	if err != nil {
		return err
	}
	peer, _ := r.Peer(group)
	view, items := e.View(), layout.ItemKey(peer.Keyspace, nil)
	defer view.Close()
	it := view.Iterate(items, layout.PrefixEnd(items), false)
	defer it.Close()
	if !it.Next() {
		return errors.New("the peer has no item")
	}
	var b engine.Batch
	b.Delete(it.Key())
	return e.Commit(&b)
}
