package recovery

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/bootstrap"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage"
)

// recoveryStride separates the group and replica numbers of each recovery from earlier ones.
// The catalog that counted those may be lost, and a node never accepts a destroyed peer again.
const recoveryStride = 1 << 24

func firstNumber(plan *catalog.Recovery) uint64 { return uint64(plan.Attempt) * recoveryStride }

// BestCopies picks each group's most up-to-date copy, by Raft's election rule.
func BestCopies(nodes []*Inventory) map[cluster.GroupID]Copy {
	best := map[cluster.GroupID]Copy{}
	for _, n := range nodes {
		for _, c := range n.Copies {
			b, ok := best[c.Group]
			better := c.newer(b)
			if c.Damaged != b.Damaged {
				better = b.Damaged // a damaged copy is the last resort
			}
			if !ok || better {
				best[c.Group] = c
			}
		}
	}
	for _, n := range nodes {
		for _, c := range n.Copies {
			if b := best[c.Group]; c.newer(b) {
				b.Outdated = true
				best[c.Group] = b
			}
		}
	}
	return best
}

func (c Copy) newer(other Copy) bool {
	return cmp.Or(cmp.Compare(c.Term, other.Term), cmp.Compare(c.Last, other.Last)) > 0
}

// Plan plans how a cluster continues with the given nodes, of which there must be at
// least one. previous is the plan to supersede, or nil.
func Plan(nodes []*Inventory, previous *catalog.Recovery) *catalog.Recovery {
	plan := &catalog.Recovery{ID: uuid.NewString(), Stores: map[cluster.NodeID]string{}, Groups: map[cluster.GroupID]*catalog.Partition{}}
	if previous != nil {
		plan.Attempt = previous.Attempt + 1
	}
	for _, n := range nodes {
		plan.Stores[n.Node], plan.Attempt = n.Store, max(plan.Attempt, n.Recovered+1)
	}
	first := firstNumber(plan)
	copies := map[cluster.GroupID]Copy{cluster.CatalogGroup: {TableID: bootstrap.InitialCatalog(nil).Table, Peer: cluster.PeerID{Node: nodes[0].Node, Replica: first}}}
	maps.Copy(copies, BestCopies(nodes))
	for id, c := range copies {
		peers := []cluster.PeerID{c.Peer}
		p := &catalog.Partition{Group: id, TableID: c.TableID, Lo: c.Lo, Hi: c.Hi, Birth: peers, Peers: peers, NextReplica: first + 1, Parent: c.Parent}
		if c.Split != nil {
			p.Split = new(*c.Split)
			p.Split.RetiredMillis = max(c.Written.UnixMilli(), 1)
		}
		plan.Groups[id] = p
	}
	resolveOverlaps(plan.Groups)
	return plan
}

// Partitions lists a table's current partitions under a plan, in key order. A key range without a
// surviving copy is a partition without peers.
func Partitions(plan *catalog.Recovery, tableID string) []*catalog.Partition {
	var kept, all []*catalog.Partition
	for _, p := range plan.Groups {
		if p.TableID == tableID && !p.Retired() {
			kept = append(kept, p)
		}
	}
	slices.SortFunc(kept, func(a, b *catalog.Partition) int { return bytes.Compare(a.Lo, b.Lo) })
	var end []byte
	for _, p := range kept {
		if bytes.Compare(end, p.Lo) < 0 {
			all = append(all, &catalog.Partition{TableID: tableID, Lo: end, Hi: p.Lo})
		}
		all, end = append(all, p), p.Hi
	}
	if len(kept) == 0 || len(end) > 0 {
		all = append(all, &catalog.Partition{TableID: tableID, Lo: end})
	}
	return all
}

// Pending reports whether a node's directory is part of a plan and has not completed it.
func Pending(dir string, id cluster.NodeID, plan *catalog.Recovery) (bool, error) {
	f, err := datadir.ReadRecord(dir)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil && f.Store == plan.Stores[id] && f.Recovered < plan.Attempt, err
}

// BeginPlan marks the peers that a plan discards or fences, and blocks normal starts until ApplyPlan completes.
func BeginPlan(id *datadir.Identity, plan *catalog.Recovery, peers []host.Survivor) error {
	for i, p := range peers {
		chosen := plan.Groups[p.Group]
		peers[i].Discard = (chosen == nil || chosen.Peers[0] != p.Peer) && !inherits(plan, p)
		peers[i].Fence = plan.Fenced && p.Group != cluster.CatalogGroup
	}
	return id.Update(func(f *datadir.Record) { f.Recovering = plan.ID })
}

// ApplyPlan completes this node's part of a plan. On the node with the catalog peer, tables is
// called for each transaction until it reports no change.
func (rb *Rebuilder) ApplyPlan(ctx context.Context, plan *catalog.Recovery, tables func(*catalog.Txn) bool) error {
	root := plan.Groups[cluster.CatalogGroup]
	if root.Peers[0].Node == rb.opts.ID {
		if err := rb.opts.Reconciler.CreatePeer(root, root.Peers[0]); err != nil {
			return err
		}
		rb.opts.Catalog.Born()
		if err := rb.recoverCatalog(ctx, plan, tables); err != nil {
			return err
		}
	}
	if err := rb.opts.Host.Checkpoint(ctx); err != nil {
		return err
	}
	return rb.opts.Identity.Update(func(f *datadir.Record) {
		f.RegionID, f.Recovered, f.Recovering = plan.ID, plan.Attempt, ""
		f.Cluster, f.Catalog, f.InitialMembers = rb.opts.Cluster, root.Peers, nil
		f.Addresses = map[cluster.NodeID]string{}
		for id := range plan.Stores {
			f.Addresses[id] = string(id) // an embedded node's id is its address
		}
	})
}

// recoverCatalog rewrites the catalog in bounded steps. Every step writes, so one that was based
// on a state without the log tail fails its revision check and is computed again.
func (rb *Rebuilder) recoverCatalog(ctx context.Context, plan *catalog.Recovery, tables func(*catalog.Txn) bool) error {
	for done := false; !done; {
		err := rb.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
			// The cluster version comes first, because it sets the size limit of table records.
			if done = false; t.State().Region.ID != plan.ID {
				rb.recoverMembers(t, plan)
			} else if done = !tables(t) && !rb.recoverPartitions(t, plan); done {
				t.PutPartition(plan.Groups[cluster.CatalogGroup])
			}
			return nil
		})
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case storage.KindOf(err) == storage.Validation:
			return err
		case err != nil: // no leader yet
			done = false
			loop.Sleep(ctx, retryInterval)
		}
	}
	return nil
}

// recoverMembers replaces the cluster's id and its nodes.
func (rb *Rebuilder) recoverMembers(t *catalog.Txn, plan *catalog.Recovery) {
	s := t.State()
	region := s.Region
	// The old id is not added to Former: that would be fatal for a surviving node that has yet
	// to apply the plan. A different id is enough to refuse the connection.
	region.ID, region.Level = plan.ID, max(region.Level, rb.opts.Versions.Current())
	t.PutRegion(&region)
	for id, old := range s.Nodes {
		if plan.Stores[id] != old.Store {
			t.DeleteNode(id)
			t.DeleteDeparture(old.Store)
		}
	}
	for id, store := range plan.Stores {
		t.PutNode(&catalog.Node{ID: id, Region: rb.opts.Region, Zone: rb.opts.Zone, Store: store, Address: string(id), Level: region.Level})
		t.DeleteDeparture(store)
	}
	t.SkipGroups(cluster.GroupID(firstNumber(plan)))
}

// recoverPartitions rewrites the partitions of the next table, and reports whether there was one.
func (rb *Rebuilder) recoverPartitions(t *catalog.Txn, plan *catalog.Recovery) bool {
	first := firstNumber(plan)
	for table := range t.State().AllTables {
		if len(table.Partitions) > 0 && table.Partitions[0].NextReplica > first {
			continue
		}
		t.DropPartitions(table)
		for _, p := range Partitions(plan, table.ID) {
			if len(p.Peers) == 0 {
				p.Peers = []cluster.PeerID{{Node: rb.opts.ID, Replica: first}}
				p.Group, p.Birth, p.NextReplica = t.NewGroup(), p.Peers, first+1
			}
			t.PutPartition(p)
		}
		for _, p := range plan.Groups {
			if p.TableID == table.ID && p.Retired() {
				t.PutPartition(p)
			}
		}
		return true
	}
	return false
}
