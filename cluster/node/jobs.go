package node

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/placement"
)

// jobEvery is how often the leader of the catalog looks for work, besides at
// every change.
const jobEvery = time.Second

// runJobs carries the region's jobs on while this node leads the catalog group.
// A job is nothing but the state of its record, so that any node can resume it.
func (n *Node) runJobs() {
	away := absences{}
	for n.ctx.Err() == nil {
		changed := n.catalog.Changed()
		s := n.catalog.State()
		away.note(s, n.up(), time.Now())
		if g, ok := n.host.Group(cluster.CatalogGroup); ok && g.IsLeader() {
			n.work(n.ctx, s, away)
		}
		n.await(changed, jobEvery)
	}
}

// await waits for a change, or for a time.
func (n *Node) await(changed <-chan struct{}, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-n.ctx.Done():
	}
}

// jobTimeout bounds one job, so that one that waits for a lost partition does not
// hold up all others.
const jobTimeout = 5 * time.Second

// work does one round of jobs.
func (n *Node) work(ctx context.Context, s *catalog.State, away absences) {
	do := func(what string, job func(context.Context) error) {
		ctx, cancel := context.WithTimeout(ctx, jobTimeout)
		defer cancel()
		if err := job(ctx); err != nil && n.ctx.Err() == nil {
			n.logger.Warn("a job of the region is not done, will try again", "job", what, "error", err)
		}
	}
	do("raise the level of entries", func(ctx context.Context) error { return n.raiseLevel(ctx, s) })
	for _, name := range s.TableNames() {
		do("table "+name, func(ctx context.Context) error { return n.workOn(ctx, s.Tables[name]) })
	}
	do("forget streams", func(ctx context.Context) error { return n.forgetStreams(ctx, s) })
	do("give partitions more peers", func(ctx context.Context) error { return n.addPeers(ctx, s) })
	do("give peers another node", func(ctx context.Context) error { return n.relocate(ctx, s, away) })
}

// workOn carries one table on.
func (n *Node) workOn(ctx context.Context, table *catalog.Table) error {
	switch table.Status {
	case catalog.Creating, catalog.Updating:
		if table.Lent(n.config.Region) || table.Parting || !table.Global.Settled(n.config.Region) || !n.led(ctx, table) || !n.configured(ctx, table) {
			return nil
		}
		_, err := n.UpdateTable(ctx, table.Name, func(t *catalog.Table) error {
			if t.ID == table.ID && t.Epoch == table.Epoch && !t.Parting && t.Global.Settled(n.config.Region) && !t.Lent(n.config.Region) &&
				(t.Status == catalog.Creating || t.Status == catalog.Updating) {
				t.Status = catalog.Active
				t.Indexes = slices.Clone(t.Indexes)
				for i := range t.Indexes {
					t.Indexes[i].Building = false
				}
			}
			return nil
		})
		return err
	case catalog.Deleting:
		return n.drop(ctx, table)
	}
	return nil
}

// probeKey is a key within a partition's range that no item has.
func probeKey(p *catalog.Partition) []byte {
	if len(p.Lo) > 0 {
		return p.Lo
	}
	return []byte{0}
}

// addedAtOnce is how many partitions get another peer in one change of the catalog:
// a record takes less than 1 KiB, and a transaction 4 MiB.
const addedAtOnce = 1000

// addPeers gives one more peer to partitions that have fewer than the region's
// nodes allow. The nodes concerned do the rest. The change makes the next round
// begin at once, which goes on with those that are left.
func (n *Node) addPeers(ctx context.Context, s *catalog.State) error {
	want := min(placement.Replication, len(staying(s)))
	if zones := n.constraint(s); zones != nil {
		want = min(want, zones.Count())
	}
	short := func(p *catalog.Partition) bool { return len(p.Peers) < want }
	if !slices.ContainsFunc(slices.Collect(maps.Values(s.Groups)), short) {
		return nil
	}
	return n.catalog.Update(ctx, func(t *catalog.Txn) error {
		nodes, zones := n.placeable(t.State()), n.constraint(t.State())
		added := 0
		for _, id := range slices.Sorted(maps.Keys(t.State().Groups)) {
			p, _ := t.Partition(id)
			if !short(p) {
				continue
			}
			if added++; added > addedAtOnce {
				break
			}
			node, ok := placement.Addition(zones.Vacant(nodes, p.Nodes()), p.Nodes())
			if !ok {
				continue
			}
			p.Peers = append(p.Peers, cluster.PeerID{Node: node, Replica: p.NextReplica})
			p.NextReplica++
			t.PutPartition(p)
		}
		return nil
	})
}
