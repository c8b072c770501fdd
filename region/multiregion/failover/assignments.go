package failover

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Clients decides which region serves whose clients at the global endpoint, and moves them. It uses the Service's
// fences and watermarks.
type Clients struct {
	*Service
	options     Options
	assignments assignments
	contacts    contacts
	batches     batches
}

func newClients(s *Service, o Options) *Clients {
	cl := &Clients{Service: s, options: o}
	cl.contacts.regions, cl.batches.running = map[string]contact{}, map[string]int{}
	s.env.Replicator.RegisterAssignments(s.node.Server(), cl.serveExchange)
	runningBatches.HandleFunc(s.node.Transport(), cl.mayRunBatches)
	return cl
}

// assignments has the records that this node has heard of. It acts on them at once, also while its catalog has no quorum.
type assignments struct {
	mu    sync.Mutex // serializes changes
	heard atomic.Pointer[map[string]*catalog.Assignment]
}

// Assignment returns the newest record of a region's clients that this node knows, or nil. A region has one
// once it has reached command.VersionClientEpochs, and it or a linked region has a global endpoint.
func (cl *Clients) Assignment(region string) *catalog.Assignment {
	stored := cl.state().Assignments[region]
	if heard := cl.assignments.heard.Load(); heard != nil {
		if a := (*heard)[region]; a != nil && a.Newer(stored) {
			return a
		}
	}
	return stored
}

// knownAssignments returns those of this region and the linked ones, in order.
func (cl *Clients) knownAssignments() (all []*catalog.Assignment) {
	for _, region := range cl.regions() {
		if a := cl.Assignment(region); a != nil {
			all = append(all, a)
		}
	}
	return all
}

// regions returns this region and the linked ones, in order.
func (cl *Clients) regions() []string {
	return slices.Sorted(slices.Values(append(cl.env.LinkedRegions(), cl.env.Region)))
}

func (cl *Clients) supportsEpochs() bool {
	return cl.state().Region.Level >= command.VersionClientEpochs
}

// Hear takes in the records of another region.
func (cl *Clients) Hear(records ...*catalog.Assignment) {
	for _, a := range records {
		if a == nil || !a.Newer(cl.Assignment(a.Region)) || !cl.supportsEpochs() || !slices.Contains(cl.regions(), a.Region) {
			continue
		}
		a = new(*a)
		a.SinceMillis = cl.node.Now().UnixMilli()
		cl.assignments.change(func(heard map[string]*catalog.Assignment) {
			if a.Newer(heard[a.Region]) {
				heard[a.Region] = a
			}
		})
	}
}

func (as *assignments) change(change func(map[string]*catalog.Assignment)) {
	as.mu.Lock()
	defer as.mu.Unlock()
	next := map[string]*catalog.Assignment{}
	if heard := as.heard.Load(); heard != nil {
		maps.Copy(next, *heard)
	}
	change(next)
	as.heard.Store(&next)
}

// storeAssignments writes what this node has heard to the catalog, creates the region's own record, and
// deletes those of unlinked regions.
func (cl *Clients) storeAssignments(ctx context.Context) error {
	if !cl.supportsEpochs() || !cl.options.Endpoint && cl.assignments.heard.Load() == nil && len(cl.state().Assignments) == 0 {
		return nil
	}
	self, regions := cl.env.Region, cl.regions()
	cl.assignments.change(func(heard map[string]*catalog.Assignment) {
		maps.DeleteFunc(heard, func(region string, _ *catalog.Assignment) bool { return !slices.Contains(regions, region) })
	})
	return cl.node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		stored := txn.State().Assignments
		if cl.Assignment(self) == nil && len(regions) > 1 {
			txn.PutAssignment(&catalog.Assignment{Region: self, Server: self})
		}
		for region, a := range *cl.assignments.heard.Load() {
			if a.Newer(stored[region]) {
				txn.PutAssignment(a)
			}
		}
		for region := range stored {
			if !slices.Contains(regions, region) && cl.node.LeadsCatalog() {
				txn.DeleteAssignment(region)
			}
		}
		return nil
	})
}

// AwaitChange returns when an assignment may have changed. It reports false once ctx has ended.
func (cl *Clients) AwaitChange(ctx context.Context, from *catalog.Assignment) bool {
	const heardWithin = 100 * time.Millisecond
	changed := cl.node.Catalog().Changed()
	if cl.Assignment(from.Region) != from {
		return ctx.Err() == nil
	}
	return loop.Wait(ctx, heardWithin, changed)
}

// Age returns how long ago this region learned of a record.
func (cl *Clients) Age(a *catalog.Assignment) time.Duration {
	return cl.node.Now().Sub(time.UnixMilli(a.SinceMillis)).Abs() // the clock may have been set back
}

// Refresh makes Assignment include what the catalog has, if that has a quorum.
func (cl *Clients) Refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	_ = cl.node.Catalog().Refresh(ctx)
}

// Moves reports whether a table's requests follow the clients of one region to another: both have a complete replica.
func Moves(t *catalog.Table, home, server string) bool {
	switch {
	case t == nil || t.Status == catalog.Deleting:
		return false
	case t.Strong != nil:
		return !t.Local() && slices.Contains(t.Strong.Regions, home) && slices.Contains(t.Strong.Regions, server)
	}
	return t.Global != nil && t.Global.Members[home].Present && t.Global.Members[server].Serving()
}

// Published returns the settings with the protection of a table's replicas, and the record that has them.
func (cl *Clients) Published(t *catalog.Table) (*catalog.Table, map[string]catalog.Setting, error) {
	if t.Strong == nil {
		return t, t.Global.Each, nil
	}
	at, err := cl.env.Clusters().Locate(t)
	if err != nil {
		return nil, nil, err
	}
	return at.Table, at.Table.Protection, nil
}

// MovedClients lists the regions whose clients are served by another, or are being handed over.
func (cl *Clients) MovedClients() (moved []status.Assignment) {
	for _, a := range cl.knownAssignments() {
		if a.Server != a.Region || a.To != "" {
			moved = append(moved, shown(a))
		}
	}
	return moved
}

func shown(a *catalog.Assignment) status.Assignment {
	return status.Assignment{Region: a.Region, ServedBy: a.Server, MovingTo: a.To, TakenFrom: a.Lost, Since: time.UnixMilli(a.SinceMillis).UTC()}
}

// servedHere returns the stored records of the clients that this region serves, in order.
func (cl *Clients) servedHere(state *catalog.State) (served []*catalog.Assignment) {
	for _, a := range state.Assignments {
		if a.Server == cl.env.Region {
			served = append(served, a)
		}
	}
	slices.SortFunc(served, func(a, b *catalog.Assignment) int { return cmp.Compare(a.Region, b.Region) })
	return served
}
