package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

// use reports whether the region's clients may use a table now. If so, they must call done afterwards.
func (r *Region) use(key traffic.Key) bool {
	if key.Table != Orders {
		return true
	}
	r.using.Add(1)
	if r.member.Load() {
		return true
	}
	r.using.Add(-1)
	return false
}

func (r *Region) done(key traffic.Key) {
	if key.Table == Orders {
		r.using.Add(-1)
	}
}

// RemoveAndAddReplica deletes a region's replica of the orders table and adds it again later, whatever faults occur
// meanwhile. It does not wait for replication: the deletion of the replica must drain its writes.
func (w *World) RemoveAndAddReplica(ctx context.Context, r *Region, away time.Duration) error {
	w.moving.Add(1)
	defer w.moving.Add(-1)
	r.member.Store(false)
	if err := w.Await(ctx, glance, func() bool { return r.using.Load() == 0 }); err != nil {
		return fmt.Errorf("wait for the clients of region %s: %w", r.Name, err)
	}
	if err := w.Await(ctx, glance, func() bool { return w.removed(ctx, r) }); err != nil {
		return fmt.Errorf("region %s leaves: %w", r.Name, err)
	}
	w.log.Notef("%s has left", r.Name)
	time.Sleep(away)
	if err := w.Join(ctx, r); err != nil {
		return err
	}
	w.log.Notef("%s is back", r.Name)
	return nil
}

// removed reports whether a region's replica of the orders table is gone. Until then, the first region keeps
// removing it.
func (w *World) removed(ctx context.Context, r *Region) bool {
	for _, n := range w.Regions[0].Nodes {
		p, ok := n.Up()
		if !ok || !p.leadsCatalog() {
			continue
		}
		t, ok := p.Node.Router().Table(Orders)
		if !ok || t.Global == nil {
			return false
		}
		if m := t.Global.Members[r.Name]; !m.Present {
			return m.Status == "" && r.lacks(Orders)
		}
		try, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := p.Replicator.Tables().RemoveReplica(try, Orders, r.Name)
		cancel()
		w.log.Notef("%s removes %s from the orders: %v", n.host, r.Name, err)
	}
	return false
}

// lacks reports whether no node of the region knows a table.
func (r *Region) lacks(name string) bool {
	for _, n := range r.inService() {
		p, ok := n.Up()
		if !ok {
			return false
		}
		if _, ok := p.Node.Router().Table(name); ok {
			return false
		}
	}
	return true
}
