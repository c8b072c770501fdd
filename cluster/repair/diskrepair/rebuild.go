package diskrepair

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Rebuild watches a node receive its new peers.
type Rebuild struct {
	Disk    *Disk
	Catalog *catalog.Catalog
	Host    *host.Host
	Events  cluster.EventFunc
	Status  *status.Collector
	// Ready returns why the node is not ready.
	Ready func() error
}

// Run ends a repair once all of the node's peers have caught up.
func (b *Rebuild) Run(ctx context.Context) {
	var failed string
	led, collected := time.Now(), time.Now()
	for ; b.Disk.repairs.Read().Phase != "" && ctx.Err() == nil; loop.Sleep(ctx, repairPollInterval) {
		var err error
		if b.rebuilt() {
			err = b.complete(ctx)
		} else if time.Since(collected) >= repairCollectInterval {
			collected = time.Now()
			if id, ok := b.leaderless(ctx); !ok {
				led = time.Now()
				b.reportRefusals()
				if _, spaceState := b.Host.Space(); spaceState >= engine.Low {
					err = b.Disk.reclaimSpace()
				}
			} else if time.Since(led) > blockedAfter {
				b.Disk.block(fmt.Sprintf("Group %s has no leader. Any old files are in the directories named %s below %s. %s", id, datadir.DamagedDir, b.Disk.dir.Dir, b.Disk.remedyQuorum()))
			}
		}
		if err != nil && err.Error() != failed {
			failed = err.Error()
			b.Disk.dir.Logger.Warn("failed to clean up after a repair; will retry", "error", err)
		}
	}
}

// reportRefusals marks the repair as blocked for as long as a peer gets only damaged snapshots.
func (b *Rebuild) reportRefusals() {
	for _, g := range b.Host.Groups() {
		if c, _, _ := b.Host.Copy(g.ID()); c.DamagedSender != "" { // empty after an error
			b.Disk.block(fmt.Sprintf(finding.RemedyDamagedSender, c.DamagedSender, c.Group))
			return
		}
	}
	b.Disk.remedy.Store(nil)
}

// rebuilt reports whether all peers that the catalog assigns to this node have caught up and vote.
func (b *Rebuild) rebuilt() bool {
	s := b.Catalog.State()
	if d := s.Leaving(b.Disk.dir.ID); b.Ready() != nil || d != nil && d.By != "" {
		return false
	}
	for id, p := range s.Groups {
		if peer, ok := p.PeerOn(b.Disk.dir.ID); ok {
			if voters, _ := b.Status.Voters(id); !slices.Contains(voters, peer) { // none if it has not started
				return false
			}
		}
	}
	return true
}

// leaderless returns a group of this node that no node leads. It asks the others, because a new peer
// hears nothing from its leader until its turn has come.
func (b *Rebuild) leaderless(ctx context.Context) (cluster.GroupID, bool) {
	led := map[cluster.GroupID]bool{}
	for _, other := range b.Status.Region(ctx) {
		for _, p := range other.Peers {
			led[p.Group] = led[p.Group] || p.Leads
		}
	}
	groups := b.Catalog.State().Groups
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		if _, ok := groups[id].PeerOn(b.Disk.dir.ID); ok && !led[id] {
			return id, true
		}
	}
	return 0, false
}

func (b *Rebuild) complete(ctx context.Context) error {
	// Makes the new copy durable before the old one goes.
	if err := b.Host.Checkpoint(ctx); err != nil {
		return err
	}
	if err := datadir.DeleteSetAside(b.Disk.dir); err != nil {
		return err
	}
	err := b.Disk.repairs.Update(func(r *datadir.Repair) {
		if r.Phase != datadir.Waiting { // new damage
			r.Finish()
		}
	})
	if err == nil {
		b.Events.Emit(cluster.Event{Kind: cluster.RepairEvent}, "The damaged disk of node %s was rebuilt from the other nodes.", b.Disk.dir.ID)
		b.Disk.dir.Logger.Info("repair complete; all peers of this node have caught up")
	}
	return err
}

// reclaimSpace deletes the old files early. The region had a quorum without them when it admitted the new disk.
func (d *Disk) reclaimSpace() error {
	dir := d.dir
	if found, err := datadir.HasSetAside(dir); !found {
		return err
	}
	d.dir.Logger.Warn("deleting the damaged files before the rebuild is complete, because the disk has no room for two copies")
	return datadir.DeleteSetAside(dir)
}
