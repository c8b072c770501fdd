package recovery

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/placement"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

const (
	retryInterval = 500 * time.Millisecond
	pollInterval  = 20 * time.Millisecond
)

// RebuilderOptions configures a Rebuilder.
type RebuilderOptions struct {
	ID         cluster.NodeID
	Region     string
	Cluster    string
	Zone       string
	Identity   *datadir.Identity
	Catalog    Catalog
	Host       Host
	Clock      Clock
	Versions   Versions
	Reconciler Reconciler
	Now        func() time.Time
	// Go starts a goroutine that the node cancels and waits for when it closes.
	Go func(func(context.Context))
}

// Rebuilder rewrites the catalog and identity for one recovery.
type Rebuilder struct {
	opts      RebuilderOptions
	survivors map[cluster.GroupID]host.Survivor
	// begun is the start of the recovery in Unix milliseconds.
	begun int64
	// joined is the region's membership before the recovery, by table ID.
	joined map[string]hlc.Version
}

// NewRebuilder returns a Rebuilder.
func NewRebuilder(o RebuilderOptions) *Rebuilder {
	return &Rebuilder{opts: o, joined: map[string]hlc.Version{}}
}

// Load waits until the Assessor's report and the catalog include the ends of the logs.
func (rb *Rebuilder) Load(ctx context.Context, confirmed *Assessor) error {
	rb.survivors = confirmed.survivors
	for _, g := range rb.opts.Host.Groups() { // the end of a log may have held a split
		if m := g.Machine().Meta(); !rb.survives(g.ID()) && m.ConfigIndex != 0 {
			rb.survivors[g.ID()] = host.Survivor{
				Group: g.ID(), Peer: g.Peer(), Table: m.Table, State: g.Machine(),
				Last: g.LastIndex(), Written: time.UnixMilli(m.MaxTime.Millis()),
			}
		}
	}
	_, err := rb.opts.Catalog.Await(ctx, func(s *catalog.State) bool { return s.Revision > 0 })
	return err
}

// FromDisk makes this node the only member of the region, and waits until it leads every group.
func (rb *Rebuilder) FromDisk(ctx context.Context, confirmed *Assessor) error {
	if err := rb.Load(ctx, confirmed); err != nil {
		return err
	}
	if err := rb.opts.Clock.Await(ctx); err != nil {
		return err
	}
	rb.begun = rb.opts.Now().UnixMilli()
	for done := false; !done; {
		err := rb.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
			changed, err := rb.followDisk(t)
			done = !changed && rb.rewrite(t)
			return err
		})
		if err != nil && (storage.KindOf(err) == storage.Validation || storage.KindOf(err) == storage.ResourceInUse || ctx.Err() != nil) {
			return err
		}
		if err != nil { // nobody leads yet
			done = false
			loop.Sleep(ctx, retryInterval)
		}
	}
	rb.opts.Go(rb.opts.Reconciler.Run)
	for !rb.complete() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		loop.Sleep(ctx, pollInterval)
	}
	return rb.opts.Host.Checkpoint(ctx)
}

// rewrite makes the next bounded catalog change and reports whether it was the last. The region id
// changes last.
func (rb *Rebuilder) rewrite(t *catalog.Txn) (done bool) {
	changed := rb.keepPeers(t)
	if rb.opts.Identity.Read().Detaching {
		return changed == 0 && rb.detach(t)
	}
	if changed < placement.MaxPartitionsPerTxn {
		changed += rb.rejoin(t, placement.MaxPartitionsPerTxn-changed)
	}
	if changed > 0 {
		return false
	}
	region := t.State().Region
	if next := rb.opts.Identity.Read().Recovering; region.ID != next {
		if region.ID != "" {
			region.Former = append(slices.Clone(region.Former), region.ID)
		}
		region.ID, region.FoundedMillis = next, rb.begun
	}
	region.LeftStores = slices.Clone(region.LeftStores)
	for id, node := range t.State().Nodes {
		if id != rb.opts.ID {
			region.LeftStores = append(region.LeftStores, node.Store)
			t.DeleteNode(id)
		}
	}
	t.PutRegion(&region)
	return true
}

// keepPeers reduces each partition to the local peer, or to a new empty one.
func (rb *Rebuilder) keepPeers(t *catalog.Txn) (changed int) {
	self, damaged := rb.opts.ID, rb.opts.Identity.Read().Damaged
	for id, p := range t.State().Groups {
		// Without data, only a current partition that is no child can be bootstrapped as it is.
		// A discarded peer never starts again.
		if len(p.Peers) == 1 && p.Peers[0].Node == self && (rb.survives(id) || p.Parent == 0 && !p.Retired() && p.Peers[0] != damaged[id]) {
			continue
		}
		if changed++; changed > placement.MaxPartitionsPerTxn {
			break
		}
		p, _ := t.Partition(id)
		if left, ok := rb.survivors[id]; ok {
			p.Peers = []cluster.PeerID{left.Peer}
		} else if p.Retired() {
			t.DeleteRetired(id)
			continue
		} else {
			p.Peers = []cluster.PeerID{{Node: self, Replica: p.NextReplica}}
			p.Birth, p.Parent = p.Peers, 0
			p.NextReplica++
		}
		t.PutPartition(p)
	}
	return changed
}

// rejoin makes the region a new replica of its global tables, so that other regions backfill
// acknowledged writes that it may have lost. The disk may be of any age, so a replica that has been
// complete rejoins like a rolled-back one, and removes the items whose deletions it has missed.
func (rb *Rebuilder) rejoin(t *catalog.Txn, atMost int) (changed int) {
	self := rb.opts.Region
	for _, name := range t.State().TableNames() {
		table, _ := t.Table(name)
		if table.Global == nil || table.Status == catalog.Deleting || !table.Global.Shared(self) {
			continue
		}
		member := table.Global.Members[self]
		if _, ok := rb.joined[table.ID]; !ok {
			rb.joined[table.ID] = member.Version
		}
		if !member.Present || member.Version != rb.joined[table.ID] {
			continue
		}
		if changed++; changed > atMost || t.Full() {
			break
		}
		table.Global.Invite(self, self, rb.begun)
		renewed := table.Global.Members[self]
		renewed.Again = member.Status == catalog.ReplicaActive || member.Again
		table.Global.Members[self] = renewed
		table.Status = catalog.Creating
		t.PutTable(table)
	}
	return changed
}

// complete reports whether the node leads every group and its disk belongs to the new region.
func (rb *Rebuilder) complete() bool {
	for id := range rb.opts.Catalog.State().Groups {
		if g, ok := rb.opts.Host.Group(id); !ok || !g.IsLeader() {
			return false
		}
	}
	f := rb.opts.Identity.Read()
	return f.Recovering == "" || f.Detaching && f.RegionID == f.Recovering
}
