package strong

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func TestDivergentPeerOfAStrongTableIsRebuilt(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		a.fill("orders")
		verify := func() integrity.Verification {
			v, err := a.Clusters().Verify(t.Context(), "orders", integrity.VerifyOptions{}, func(integrity.Verification) {})
			f.must(err)
			return v
		}
		if v := verify(); len(v.Findings)+len(v.Unchecked) > 0 || v.NodesScrubbed != 3 || v.GroupsCompared == 0 {
			t.Fatalf("verification of healthy nodes: %+v", v)
		}

		id := c.nodes.All()[0].Node.ID()
		c.restartWithoutAnItem("orders")
		f.serve("orders", 0, a, b, c)

		if v := verify(); len(v.Findings) != 1 || v.Findings[0].Kind != finding.DivergentPeer || v.Findings[0].Node != id {
			t.Fatalf("verification with a divergent peer on %s: %+v", id, v)
		}
		f.await("the repair", func() bool { return c.nodes.All()[0].Checker.Status().Findings[0].State == finding.Repaired })
		if v := verify(); len(v.Findings)+len(v.Unchecked) > 0 {
			t.Errorf("verification after the repair: %+v", v)
		}
		c.expectFilled("orders")
	})
}

// A move deletes the strong table, and with it the complete copies.
func TestMoveDoesNotCopyAnIncompletePeer(t *testing.T) {
	f := new(fleet)
	f.run(t, func(t *testing.T, a, b, c *fleetHost) {
		a.begin("orders")
		f.serve("orders", 0, a, b, c)
		a.fill("orders")
		time.Sleep(time.Second) // for all peers to apply the writes
		a.restartWithoutAnItem("orders")
		f.serve("orders", 0, a, b, c)
		a.moveTable("orders")
		a.expectFilled("orders")
	})
}

func (h *fleetHost) restartWithoutAnItem(table string) {
	f, embedded := h.f, h.nodes.All()[0].Node
	at, err := h.Clusters().LocateByName(f.t.Context(), table)
	f.must(err)
	f.must(embedded.Host().Checkpoint(f.t.Context()))
	f.stop(h)
	f.must(loseAnItem(filepath.Join(h.dirOf(embedded.Region()), "state"), uint64(at.Table.Partitions[0].Group)))
	f.boot(h)
}

// loseAnItem deletes the first item of a group from a stopped node's store.
func loseAnItem(dir string, group uint64) (err error) {
	e, err := engine.Open(engine.Options{Dir: dir, MemoryBudget: 32 << 20})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Checkpoint(), e.Close()) }()
	r, err := keyspace.Open(e)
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
